# Values for the chart redis-ha of DandyDeveloper. README.md explains them, and the risks that remain.
fullnameOverride: redis-ha
auth: true
existingSecret: redis-ha
redis:
  config:
    # Without these two, a primary that restarts quickly can erase acknowledged writes from all servers.
    appendonly: "yes"
    appendfsync: always
    maxmemory: 512mb
    maxmemory-policy: noeviction
    # The library waits for the replicas itself.
    min-replicas-to-write: 0
    repl-diskless-sync-delay: 0
  resources:
    requests: {cpu: 250m, memory: 1Gi}
sentinel:
  auth: true
  existingSecret: redis-ha
  authKey: auth
  config:
    down-after-milliseconds: 2000
    failover-timeout: 5000
    parallel-syncs: 1
  resources:
    requests: {cpu: 50m, memory: 64Mi}
