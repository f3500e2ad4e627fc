# What all services have in common.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: all
spec:
  replicas: 2
  strategy:
    rollingUpdate: {maxUnavailable: 0}
  template:
    spec:
      automountServiceAccountToken: false
      # A service finishes its requests before it stops.
      terminationGracePeriodSeconds: 40
      securityContext:
        runAsNonRoot: true
        # The services can read the secrets only as members of this group.
        fsGroup: 1654
        seccompProfile: {type: RuntimeDefault}
      # Spreads the pods of a service over the nodes.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector:
            matchExpressions: [{key: app, operator: Exists}]
          # The hash differs between services, and between versions.
          matchLabelKeys: [pod-template-hash]
      containers:
        - name: service
          envFrom:
            - configMapRef: {name: shop}
          env:
            - {name: AllowedHosts, value: localhost;orders-api;inventory-api;$(DOMAIN);$(INVENTORY_DOMAIN)}
            - {name: ASPNETCORE_FORWARDEDHEADERS_ENABLED, value: "true"}
            - {name: DOTNET_USE_POLLING_FILE_WATCHER, value: "true"}
            - {name: services__orders-api__http__0, value: "http://orders-api:8080"}
            - {name: services__inventory-api__http__0, value: "http://inventory-api:8080"}
          ports:
            - {name: http, containerPort: 8080}
          livenessProbe:
            httpGet: {path: /alive, port: http, httpHeaders: [{name: Host, value: localhost}]}
            periodSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /health, port: http, httpHeaders: [{name: Host, value: localhost}]}
            periodSeconds: 2
            timeoutSeconds: 5
          resources:
            requests: {cpu: 100m, memory: 256Mi}
            limits: {memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: secrets, mountPath: /run/secrets, readOnly: true}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: tmp
          emptyDir: {}
