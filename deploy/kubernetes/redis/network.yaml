# Each pod announces the address of its own Service. The pods must reach each other before they are ready, and while they stop.
apiVersion: v1
kind: Service
metadata:
  name: redis-0
spec:
  selector: {statefulset.kubernetes.io/pod-name: redis-0}
  publishNotReadyAddresses: true
  ports: [{name: server, port: 6379}, {name: sentinel, port: 26379}]
---
apiVersion: v1
kind: Service
metadata:
  name: redis-1
spec:
  selector: {statefulset.kubernetes.io/pod-name: redis-1}
  publishNotReadyAddresses: true
  ports: [{name: server, port: 6379}, {name: sentinel, port: 26379}]
---
apiVersion: v1
kind: Service
metadata:
  name: redis-2
spec:
  selector: {statefulset.kubernetes.io/pod-name: redis-2}
  publishNotReadyAddresses: true
  ports: [{name: server, port: 6379}, {name: sentinel, port: 26379}]
---
# Only pods in the same namespace may connect.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: redis
spec:
  podSelector:
    matchLabels: {app: redis}
  policyTypes: [Ingress]
  ingress:
    - from: [{podSelector: {}}]
      ports: [{port: 6379}, {port: 26379}]
