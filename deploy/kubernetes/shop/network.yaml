apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: shop
spec:
  tls:
    # Contains the certificate. cert-manager can create it.
    - hosts: [DOMAIN, INVENTORY_DOMAIN]
      secretName: shop-tls
  rules:
    - host: DOMAIN
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service: {name: orders-api, port: {name: http}}
    # An Ingress cannot route by method, so changes to products need a host name of their own.
    - host: INVENTORY_DOMAIN
      http:
        paths:
          - path: /products
            pathType: Prefix
            backend:
              service: {name: inventory-api, port: {name: http}}
---
# The services trust forwarded client addresses, so only this namespace and those with the label below may connect to them.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: shop
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/part-of: shop}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector: {}
        - namespaceSelector:
            matchLabels: {shop-access: "true"}
      ports:
        - {port: 8080}
