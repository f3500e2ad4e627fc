# The files that deploy/kubernetes/redis shares with Compose.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
configMapGenerator:
  - name: redis
    files: [node, common, backup, disk.lua, prepare-restore.lua, server.conf, sentinel.conf]
