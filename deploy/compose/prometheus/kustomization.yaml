# deploy/kubernetes/prometheus shares the alerts with Compose.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
configMapGenerator:
  - {name: prometheus, files: [alerts.yaml]}
