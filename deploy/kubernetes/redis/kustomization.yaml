# Three Redis servers with Sentinels. ../README.md explains how to install and operate them.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../../compose/redis, servers.yaml, network.yaml, tools.yaml]
images:
  - {name: redis, newTag: "8.8"}
configMapGenerator:
  - {name: redis, behavior: merge, files: [pod]}
