# The shop for an existing Redis, 7.0 or newer, with Sentinels and at least one replica. Fill in shop.env and secrets.env, then run:
#   kubectl apply -k .
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: shop
resources: [shop.yaml, network.yaml]
patches:
  - path: deployment.yaml
    target: {kind: Deployment}
# Replace registry.invalid by your own registry.
images:
  - {name: orders-api, newName: registry.invalid/orders-api, newTag: latest}
  - {name: inventory-api, newName: registry.invalid/inventory-api, newTag: latest}
  - {name: notifications-worker, newName: registry.invalid/notifications-worker, newTag: latest}
configMapGenerator:
  - {name: shop, envs: [shop.env]}
secretGenerator:
  - name: shop
    envs: [secrets.env]
    # The services notice a changed secret without a restart.
    options: {disableNameSuffixHash: true}
replacements:
  - source: {kind: ConfigMap, name: shop, fieldPath: data.DOMAIN}
    targets:
      - select: {kind: Ingress}
        fieldPaths: [spec.rules.0.host, spec.tls.0.hosts.0]
  - source: {kind: ConfigMap, name: shop, fieldPath: data.INVENTORY_DOMAIN}
    targets:
      - select: {kind: Ingress}
        fieldPaths: [spec.rules.1.host, spec.tls.0.hosts.1]
