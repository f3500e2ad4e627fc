global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files: [alerts.yaml]

scrape_configs:
  - job_name: shop
    authorization: {credentials_file: /secrets/metrics.key}
    kubernetes_sd_configs:
      - role: pod
        namespaces: {own_namespace: true}
        selectors: [{role: pod, label: app.kubernetes.io/part-of=shop}]
    # The alerts expect the service's name in 'job', and no label except 'instance' that differs between pods.
    relabel_configs:
      - {source_labels: [__meta_kubernetes_pod_label_app], target_label: job}
      - {source_labels: [__meta_kubernetes_pod_name], target_label: instance}

# Without an Alertmanager, alerts only appear on the page /alerts.
#alerting:
#  alertmanagers:
#    - static_configs: [{targets: ["alertmanager.example.org:9093"]}]
