# A small Prometheus with the shop's alerts, for a cluster that has none. It loses its history with its pod.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../../compose/prometheus, deployment.yaml]
configMapGenerator:
  - {name: prometheus, behavior: merge, files: [prometheus.yaml]}
