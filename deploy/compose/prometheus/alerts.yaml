# Alerts for the metrics of AspireRedis. Only ShopServiceMissing is specific to the shop.
groups:
  - name: aspireredis
    rules:
      - alert: RedisNoPrimary
        expr: max without (job, instance) (redis_primary_available) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: No service can reach a Redis primary.
          runbook: docs/guides/runbooks.md#no-primary

      - alert: RedisCommitsLost
        expr: sum without (job, instance) (increase(redis_commits_lost_total[1h])) > 0
        labels: {severity: critical}
        annotations:
          summary: Redis has lost commits that it had acknowledged.
          runbook: docs/guides/runbooks.md#lost-commits

      # A single server has neither Sentinels nor replicas, and does not raise this alert.
      - alert: RedisNoFailover
        expr: >
          max without (job, instance) (redis_sentinel_quorum) == 0
          or (max without (job, instance) (redis_replicas) == 0
            and (max without (job, instance) (redis_sentinel_quorum)
              or max without (job, instance) (max_over_time(redis_replicas[1d])) > 0))
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: If the primary failed now, no replica would replace it.
          runbook: docs/guides/runbooks.md#no-failover

      - alert: RedisReplicaMissing
        expr: >
          max without (job, instance) (redis_replicas) == 1
          or max without (job, instance) (redis_replication_lag_seconds) > 10
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: The primary has only one replica, or a replica is more than 10 s behind.
          runbook: docs/guides/runbooks.md#replica-missing

      - alert: RedisMemoryLow
        expr: max without (job, instance) (redis_memory_used_bytes / redis_maxmemory_bytes) > 0.8
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Redis uses more than 80% of its memory.
          runbook: docs/guides/runbooks.md#memory-low

      - alert: RedisDiskLow
        expr: >
          min without (job, instance) (redis_disk_free_bytes - clamp_min(2 * redis_memory_used_bytes, 2 ^ 30)) < 0
          or max without (job, instance, redis_persistence_file) (redis_persistence_failing) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A Redis disk has less than 1 GiB or twice the size of the data left, or the primary cannot write to it.
          runbook: docs/guides/runbooks.md#disk-low

      - alert: RedisBackupOld
        expr: >
          min without (job, instance) (redis_backup_age_seconds) > 3600
          or (max without (job, instance) (redis_primary_available)
            unless min without (job, instance) (redis_backup_age_seconds))
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The last backup is more than an hour old, or there is none.
          runbook: docs/guides/runbooks.md#backup-old

      - alert: StreamLag
        expr: >
          max by (messaging_consumer_group_name) (redis_stream_lag) > 10000
          or max by (messaging_consumer_group_name) (redis_stream_oldest_pending_age_seconds) > 300
          or max by (messaging_consumer_group_name) (redis_stream_silence_seconds) > 60
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The consumer group {{ $labels.messaging_consumer_group_name }} is behind, or has stopped.
          runbook: docs/guides/runbooks.md#stream-lag

      - alert: StreamDeadLetters
        expr: max by (messaging_destination_name) (redis_stream_dead_letters) > 0
        labels: {severity: warning}
        annotations:
          summary: The stream {{ $labels.messaging_destination_name }} has dead letters.
          runbook: docs/guides/runbooks.md#dead-letters

      - alert: StreamEventsLost
        expr: max by (messaging_destination_name) (redis_stream_lost) > 0
        labels: {severity: critical}
        annotations:
          summary: Events of {{ $labels.messaging_destination_name }} were deleted before a group had handled them.
          runbook: docs/guides/runbooks.md#lost-events

      # The alerts for regions need the metrics of both regions in one Prometheus.
      - alert: RegionNotActive
        expr: max(redis_region_active) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: No region accepts writes.
          runbook: docs/guides/runbooks.md#no-active-region

      - alert: RegionAgentFailing
        expr: increase(redis_region_agent_successes_total[1m]) == 0
        labels: {severity: critical}
        annotations:
          summary: The agent {{ $labels.instance }} of {{ $labels.redis_region }} has not done its job for a minute.
          runbook: docs/guides/runbooks.md#agent-failing

      # Every agent reports the witnesses. The range also finds a region whose processes have all stopped.
      - alert: RegionAgentMissing
        expr: >
          count by (redis_region) (last_over_time(redis_region_active[1d]))
          unless count by (redis_region) (redis_region_witnesses_missing)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No agent of {{ $labels.redis_region }} is running.
          runbook: docs/guides/runbooks.md#agent-missing

      - alert: RegionWitnessMissing
        expr: max by (redis_region) (redis_region_witnesses_missing) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: A witness cannot vote for {{ $labels.redis_region }}.
          runbook: docs/guides/runbooks.md#witness-missing

      # The range also finds a service without pods, for which Kubernetes reports no target.
      - alert: ShopServiceMissing
        expr: >
          count by (job) (last_over_time(up{job=~"orders-api|inventory-api|notifications-worker|proxy"}[1d]))
          unless max by (job) (up) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No instance of {{ $labels.job }} answers.
          runbook: docs/guides/runbooks.md#service-missing
