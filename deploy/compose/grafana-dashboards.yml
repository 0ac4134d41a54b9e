apiVersion: 1
providers:
  - name: DistributedMQ
    options: { path: /etc/dashboards }
