# The template for the temporary pods in which `redisctl` verifies backups, restores volumes and runs the doctor. It never runs by itself.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: redis-tools
spec:
  suspend: true
  schedule: "@yearly"
  jobTemplate:
    spec:
      backoffLimit: 0
      ttlSecondsAfterFinished: 0
      template:
        spec:
          restartPolicy: Never
          terminationGracePeriodSeconds: 1
          automountServiceAccountToken: false
          securityContext:
            runAsNonRoot: true
            # The user redis of the official image.
            runAsUser: 999
            runAsGroup: 999
            fsGroup: 999
            fsGroupChangePolicy: OnRootMismatch
            seccompProfile: {type: RuntimeDefault}
          containers:
            - name: tools
              image: redis
              command: [sleep, 1h]
              env:
                - {name: DATA, value: /data/server}
                - name: ConnectionStrings__redis
                  valueFrom:
                    secretKeyRef: {name: redis-user-default, key: connection}
              resources:
                # A backup needs as much memory as a server.
                requests: {cpu: 50m, memory: 1Gi}
                limits: {memory: 1Gi}
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: {drop: [ALL]}
              volumeMounts:
                - {name: data, mountPath: /data}
                - {name: scripts, mountPath: /scripts, readOnly: true}
                - {name: redis-ca, mountPath: /etc/redis-ca, readOnly: true}
          volumes:
            - {name: data, emptyDir: {}}
            - {name: scripts, configMap: {name: redis}}
            - {name: redis-ca, secret: {secretName: redis-tls, items: [{key: ca.crt, path: ca.crt}]}}
