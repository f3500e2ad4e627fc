# The shop's services. ../README.md explains how to install them.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [shop.yaml, network.yaml]
patches:
  - path: deployment.yaml
    target: {kind: Deployment}
images:
  - {name: orders-api, newName: registry.invalid/aspireredis/orders-api, newTag: v1}
  - {name: inventory-api, newName: registry.invalid/aspireredis/inventory-api, newTag: v1}
  - {name: notifications-worker, newName: registry.invalid/aspireredis/notifications-worker, newTag: v1}
configMapGenerator:
  - {name: shop, envs: [shop.env]}
replacements:
  - source: {kind: ConfigMap, name: shop, fieldPath: data.DOMAIN}
    targets:
      - select: {kind: Ingress}
        fieldPaths: [spec.rules.0.host, spec.tls.0.hosts.0]
  - source: {kind: ConfigMap, name: shop, fieldPath: data.INVENTORY_DOMAIN}
    targets:
      - select: {kind: Ingress}
        fieldPaths: [spec.rules.1.host, spec.tls.0.hosts.1]
