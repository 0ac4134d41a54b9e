# Prometheus logs in with the certificate that certificates.sh creates.
global:
  scrape_interval: 5s
rule_files: [/etc/prometheus/alerts.yml]
scrape_configs:
  - job_name: metadata-node
    scheme: https
    tls_config: &login
      ca_file: /etc/dmq/security/ca.crt
      cert_file: /etc/dmq/security/client.crt
      key_file: /etc/dmq/security/client.key
    static_configs:
      - targets: ["metadata-1:9091", "metadata-2:9092", "metadata-3:9093"]
  - job_name: broker
    scheme: https
    tls_config: *login
    static_configs:
      - targets: ["broker-101:8081", "broker-102:8082", "broker-103:8083"]
