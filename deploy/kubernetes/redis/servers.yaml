apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: redis
spec:
  # The scripts need exactly three pods.
  replicas: 3
  serviceName: redis
  # No server starts before two Sentinels run.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: redis}
  template:
    metadata:
      labels: {app: redis}
    spec:
      # The script `pod` reads the addresses of the Services from the environment.
      enableServiceLinks: true
      terminationGracePeriodSeconds: 60
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        # The user redis of the official image.
        runAsUser: 999
        runAsGroup: 999
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels: {app: redis}
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: redis}
      initContainers:
        # As a sidecar, the Sentinel runs until the server has handed over and stopped.
        - name: sentinel
          restartPolicy: Always
          image: redis
          command: [sh, /scripts/pod, sentinel]
          env:
            - {name: PORT, value: "26379"}
            - {name: DATA, value: /data/sentinel}
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {memory: 64Mi}
          securityContext: &restricted
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts: &mounts
            - {name: data, mountPath: /data}
            - {name: scripts, mountPath: /scripts, readOnly: true}
            - {name: passwords, mountPath: /secrets/redis, readOnly: true}
            - {name: tls, mountPath: /secrets/tls, readOnly: true}
            - {name: tmp, mountPath: /tmp}
      containers:
        - name: server
          image: redis
          command: [sh, /scripts/pod, server]
          env:
            - {name: PORT, value: "6379"}
            - {name: DATA, value: /data/server}
            # Redis needs up to twice this much memory while it saves the data.
            - {name: MAXMEMORY, value: 512mb}
          resources:
            # Without a request, starting services can starve Redis.
            requests: {cpu: 250m, memory: 1Gi}
            limits: {memory: 1Gi}
          # There is no liveness probe, because the Sentinels replace a primary that hangs.
          readinessProbe:
            exec: {command: [sh, /scripts/pod, ready]}
            periodSeconds: 5
            timeoutSeconds: 15
            failureThreshold: 2
          lifecycle:
            preStop:
              exec: {command: [sh, /scripts/pod, stop]}
          securityContext: *restricted
          volumeMounts: *mounts
      volumes:
        - name: scripts
          projected:
            sources:
              - configMap: {name: redis}
              - secret:
                  name: redis-users
                  items: [{key: servers.acl, path: servers.acl}, {key: sentinels.acl, path: sentinels.acl}]
        - {name: passwords, secret: {secretName: redis-users}}
        - {name: tls, secret: {secretName: redis-tls}}
        - {name: tmp, emptyDir: {}}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 8Gi}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: redis
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: redis}
