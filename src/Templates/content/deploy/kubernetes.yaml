# The services in Kubernetes. They need the secrets that the guide "Deploy your service" creates; see ../README.md.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: api
spec:
  replicas: 2
  # A new pod is not ready until it has built its new projections.
  progressDeadlineSeconds: 3600
  strategy:
    rollingUpdate: {maxUnavailable: 0}
  selector:
    matchLabels: {app: api}
  template:
    metadata:
      labels: {app: api}
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 40
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: api
          image: registry.invalid/api
          env:
            # Add the host name of your Ingress.
            - {name: AllowedHosts, value: localhost;api}
            - name: ConnectionStrings__redis
              valueFrom:
                secretKeyRef: {name: redis-user-api, key: connection}
            - name: OperatorKey
              valueFrom:
                secretKeyRef: {name: api, key: operator.key}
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
          lifecycle:
            # Requests still arrive for a moment after Kubernetes has begun to stop the pod.
            preStop:
              sleep: {seconds: 5}
          resources:
            requests: {cpu: 100m, memory: 256Mi}
            limits: {memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: redis-ca, mountPath: /etc/redis-ca, readOnly: true}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: redis-ca
          secret: {secretName: redis-tls, optional: true, items: [{key: ca.crt, path: ca.crt}]}
        - name: tmp
          emptyDir: {}
---
apiVersion: v1
kind: Service
metadata:
  name: api
spec:
  selector: {app: api}
  ports:
    - {name: http, port: 8080}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: api
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: api}
---
# The worker gets no requests, so it needs neither a Service nor a readiness probe.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: worker
spec:
  replicas: 2
  # A new pod is not ready until it has built its new projections.
  progressDeadlineSeconds: 3600
  strategy:
    rollingUpdate: {maxUnavailable: 0}
  selector:
    matchLabels: {app: worker}
  template:
    metadata:
      labels: {app: worker}
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 40
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: worker
          image: registry.invalid/worker
          env:
            - name: ConnectionStrings__redis
              valueFrom:
                secretKeyRef: {name: redis-user-worker, key: connection}
          startupProbe:
            httpGet: {path: /health, port: 8080}
            periodSeconds: 2
            timeoutSeconds: 10
            failureThreshold: 1000000
          livenessProbe:
            httpGet: {path: /alive, port: 8080}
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
            - {name: redis-ca, mountPath: /etc/redis-ca, readOnly: true}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: redis-ca
          secret: {secretName: redis-tls, optional: true, items: [{key: ca.crt, path: ca.crt}]}
        - name: tmp
          emptyDir: {}
