global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files: [/shop/alerts.yaml]

scrape_configs:
  - job_name: orders-api
    authorization: &metrics {credentials_file: /run/secrets/metrics-key}
    static_configs: [{targets: ["orders-1:8080", "orders-2:8080"]}]
  - job_name: inventory-api
    authorization: *metrics
    static_configs: [{targets: ["inventory-1:8080", "inventory-2:8080"]}]
  - job_name: notifications-worker
    authorization: *metrics
    static_configs: [{targets: ["notifications:8080"]}]
  - job_name: proxy
    static_configs: [{targets: ["proxy:8083"]}]

# Without an Alertmanager, alerts only appear at http://localhost:9090/alerts.
#alerting:
#  alertmanagers:
#    - static_configs: [{targets: ["alertmanager.example.org:9093"]}]
