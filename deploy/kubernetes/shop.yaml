apiVersion: v1
kind: Namespace
metadata:
  name: shop
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: orders-api
spec:
  selector:
    matchLabels: {app: orders-api}
  template:
    metadata:
      labels: {app: orders-api}
    spec:
      containers:
        - name: service
          image: orders-api
      volumes:
        - name: secrets
          secret:
            secretName: shop
            items:
              - {key: orders-redis, path: ConnectionStrings__redis}
              - {key: metrics-key-hash, path: Authentication__MetricsKeyHashes}
              - {key: operator-key-hash, path: Authentication__OperatorKeyHashes}
              - {key: service-key, path: Authentication__ServiceKey}
---
apiVersion: v1
kind: Service
metadata:
  name: orders-api
spec:
  selector: {app: orders-api}
  ports:
    - {name: http, port: 8080}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: orders-api
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: orders-api}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: inventory-api
spec:
  selector:
    matchLabels: {app: inventory-api}
  template:
    metadata:
      labels: {app: inventory-api}
    spec:
      containers:
        - name: service
          image: inventory-api
      volumes:
        - name: secrets
          secret:
            secretName: shop
            items:
              - {key: inventory-redis, path: ConnectionStrings__redis}
              - {key: metrics-key-hash, path: Authentication__MetricsKeyHashes}
              - {key: operator-key-hash, path: Authentication__OperatorKeyHashes}
              - {key: service-key, path: Authentication__ServiceKey}
---
apiVersion: v1
kind: Service
metadata:
  name: inventory-api
spec:
  selector: {app: inventory-api}
  ports:
    - {name: http, port: 8080}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: inventory-api
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: inventory-api}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: notifications-worker
spec:
  selector:
    matchLabels: {app: notifications-worker}
  template:
    metadata:
      labels: {app: notifications-worker}
    spec:
      containers:
        - name: service
          image: notifications-worker
      volumes:
        - name: secrets
          secret:
            secretName: shop
            items:
              - {key: notifications-redis, path: ConnectionStrings__redis}
              - {key: metrics-key-hash, path: Authentication__MetricsKeyHashes}
              - {key: smtp-user, path: Mail__Smtp__UserName}
              - {key: smtp-password, path: Mail__Smtp__Password}
