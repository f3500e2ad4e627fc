# promtool test rules alerts.test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 15s
tests:
  # Each value is harmless for ten minutes, and then crosses its limit.
  - interval: 1m
    input_series:
      - {series: 'up{job="orders-api", instance="1"}', values: 0x21}
      - {series: 'up{job="orders-api", instance="2"}', values: 1x10 0x10}
      - {series: 'up{job="inventory-api", instance="1"}', values: 1x10 stale}
      - {series: redis_commits_lost_total, values: 0x10 1x10}
      - {series: 'redis_primary_available{instance="1"}', values: 0x21}
      - {series: 'redis_primary_available{instance="2"}', values: 1x10 0x10}
      - {series: redis_sentinel_quorum, values: 1x10 0x10}
      - {series: redis_replicas, values: 2x21}
      - {series: redis_replication_lag_seconds, values: 10x10 11x10}
      - {series: redis_maxmemory_bytes, values: 1000x21}
      - {series: redis_memory_used_bytes, values: 800x10 801x10}
      - {series: redis_disk_free_bytes, values: 1073741824x10 1073741823x10}
      - {series: redis_backup_age_seconds, values: 3600x10 3601x10}
      - {series: 'redis_stream_lag{messaging_consumer_group_name="sales"}', values: 10000x10 10001x10}
      - {series: 'redis_stream_oldest_pending_age_seconds{messaging_consumer_group_name="payments"}', values: 300x10 301x10}
      - {series: 'redis_stream_silence_seconds{messaging_consumer_group_name="mailers"}', values: 60x10 61x10}
      - {series: 'redis_stream_dead_letters{messaging_destination_name="mails"}', values: 0x10 1x10}
      - {series: 'redis_stream_lost{messaging_destination_name="mails"}', values: 0x10 250x10}
      - {series: 'redis_stream_lost{messaging_destination_name="orders"}', values: 0x10 1x10}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 10m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="RedisNoPrimary"}', value: 1}
          - {labels: '{alertname="RedisNoFailover"}', value: 1}
          - {labels: '{alertname="RedisReplicaMissing"}', value: 1}
          - {labels: '{alertname="RedisMemoryLow"}', value: 1}
          - {labels: '{alertname="RedisDiskLow"}', value: 1}
          - {labels: '{alertname="RedisBackupOld"}', value: 1}
          - {labels: '{alertname="StreamLag"}', value: 3}
          - {labels: '{alertname="StreamDeadLetters"}', value: 1}
          - {labels: '{alertname="StreamEventsLost"}', value: 2}
          - {labels: '{alertname="ShopServiceMissing"}', value: 2}
          - {labels: '{alertname="RedisCommitsLost"}', value: 1}

  # Only a primary that has Sentinels, or had replicas, needs a replica.
  - interval: 1m
    input_series:
      - {series: 'redis_replicas{redis_deployment="single"}', values: 0x10}
      - {series: 'redis_replicas{redis_deployment="managed"}', values: 1 0x9}
      - {series: 'redis_replicas{redis_deployment="sentinels"}', values: 0x10}
      - {series: 'redis_sentinel_quorum{redis_deployment="sentinels"}', values: 1x10}
    promql_expr_test:
      - expr: count by (redis_deployment) (ALERTS{alertname="RedisNoFailover", alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{redis_deployment="managed"}', value: 1}
          - {labels: '{redis_deployment="sentinels"}', value: 1}

  # Both regions work for ten minutes. Then us loses its permit and a witness, and all processes of eu stop.
  - interval: 15s
    input_series:
      - {series: 'redis_region_active{redis_region="us"}', values: 1x40 0x40}
      - {series: 'redis_region_active{redis_region="eu"}', values: 0x40 stale}
      - {series: 'redis_region_agent_successes_total{redis_region="us", instance="1"}', values: 0+60x40 2400x40}
      - {series: 'redis_region_agent_successes_total{redis_region="us", instance="2"}', values: 0+3x81}
      - {series: 'redis_region_witnesses_missing{redis_region="us"}', values: 0x40 1x40}
      - {series: 'redis_region_witnesses_missing{redis_region="eu"}', values: 0x40 stale}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 10m, exp_samples: []}
      - expr: count by (alertname, redis_region, instance) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="RegionNotActive"}', value: 1}
          - {labels: '{alertname="RegionAgentFailing", redis_region="us", instance="1"}', value: 1}
          - {labels: '{alertname="RegionAgentMissing", redis_region="eu"}', value: 1}
          - {labels: '{alertname="RegionWitnessMissing", redis_region="us"}', value: 1}
