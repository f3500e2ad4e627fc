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
    metadata:
      labels: {app.kubernetes.io/part-of: shop}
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
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - name: CLUSTER_HOSTS
              value: orders-api;inventory-api;*.$(NAMESPACE).svc;*.$(NAMESPACE).svc.cluster.local;$(POD_IP)
            - {name: AllowedHosts, value: localhost;$(DOMAIN);$(INVENTORY_DOMAIN);$(CLUSTER_HOSTS)}
            - {name: Metrics__Endpoint, value: "true"}
            - {name: ASPNETCORE_FORWARDEDHEADERS_ENABLED, value: "true"}
            - {name: DOTNET_USE_POLLING_FILE_WATCHER, value: "true"}
            - {name: services__orders-api__http__0, value: "http://orders-api:8080"}
            - {name: services__inventory-api__http__0, value: "http://inventory-api:8080"}
          ports:
            - {name: http, containerPort: 8080}
          # A new pod gets requests only after it has reached Redis, so a wrong password stops a rollout. The threshold is so high that
          # neither an outage nor a slow start restarts the pod.
          startupProbe:
            httpGet: {path: /health, port: http, httpHeaders: [{name: Host, value: localhost}]}
            periodSeconds: 2
            timeoutSeconds: 10
            failureThreshold: 1000000
          # From then on, the probes ignore Redis. In an outage, the pods stay ready and answer 503 with Retry-After.
          readinessProbe:
            httpGet: {path: /alive, port: http, httpHeaders: [{name: Host, value: localhost}]}
            periodSeconds: 5
            timeoutSeconds: 15
            failureThreshold: 4
          livenessProbe:
            httpGet: {path: /alive, port: http, httpHeaders: [{name: Host, value: localhost}]}
            periodSeconds: 30
            timeoutSeconds: 30
            failureThreshold: 6
          resources:
            requests: {cpu: 100m, memory: 256Mi}
            limits: {memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: secrets, mountPath: /run/secrets, readOnly: true}
            - {name: redis-ca, mountPath: /etc/redis-ca, readOnly: true}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: redis-ca
          secret: {secretName: redis-tls, optional: true, items: [{key: ca.crt, path: ca.crt}]}
        - name: tmp
          emptyDir: {}
