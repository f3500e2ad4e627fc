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
          projected:
            sources:
              - secret:
                  name: redis-user-orders
                  items: [{key: connection, path: ConnectionStrings__redis}]
              - secret:
                  name: shop
                  items:
                    - {key: metrics-key-hash, path: Authentication__MetricsKeyHashes}
                    - {key: operator-key-hash, path: Authentication__OperatorKeyHashes}
                    - {key: service.key, path: Authentication__ServiceKey}
              - secret:
                  name: shop-pseudonyms
                  items: [{key: orders.key, path: Pseudonyms__Secret}]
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
          projected:
            sources:
              - secret:
                  name: redis-user-inventory
                  items: [{key: connection, path: ConnectionStrings__redis}]
              - secret:
                  name: shop
                  items:
                    - {key: metrics-key-hash, path: Authentication__MetricsKeyHashes}
                    - {key: operator-key-hash, path: Authentication__OperatorKeyHashes}
                    - {key: service.key, path: Authentication__ServiceKey}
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
          projected:
            sources:
              - secret:
                  name: redis-user-notifications
                  items: [{key: connection, path: ConnectionStrings__redis}]
              - secret:
                  name: shop
                  items:
                    - {key: metrics-key-hash, path: Authentication__MetricsKeyHashes}
              - secret:
                  name: shop-pseudonyms
                  items: [{key: notifications.key, path: Pseudonyms__Secret}]
              - secret:
                  name: shop-smtp
                  optional: true
                  items: [{key: user, path: Mail__Smtp__UserName}, {key: password, path: Mail__Smtp__Password}]
