# Three metadata nodes with one Postgres server each (voters that share a server fail together), three brokers in
# three racks, and a Prometheus server that scrapes all of them. The web console is at http://localhost:8080. Grafana
# shows dashboards at http://localhost:3000, and Jaeger the traces of requests at http://localhost:16686. Needs Docker
# Compose 2.23.1 or later.
#
#   export DMQ_DB_PASSWORD=...      # password of the three databases. Use only letters and digits, because it is part
#                                   # of a URL
#   alias production='docker compose --file deploy/compose/production.yml'
#   production up --build --wait
#   production exec broker-101 dmq cluster status
#   production kill metadata-1      # restart it with `production start metadata-1`
#   production down --volumes
#
# The ports are published only on this machine, because connections are not authenticated. Each broker has a Kafka
# listener for the containers and one for this machine:
#
#   kcat -b localhost:19092 -L
#
# Redirects of the metadata nodes contain the names of the containers, which only the containers can resolve.

name: dmq

# Sends the traces of one request in 100, and of all elections and metadata changes, to Jaeger.
x-traces: &traces
  OTEL_EXPORTER_OTLP_ENDPOINT: http://jaeger:4318
  OTEL_TRACES_SAMPLER_ARG: "0.01"

x-metadata-node: &metadata-node
  build: ../..
  image: dmq-production
  # A metadata node exits if it cannot reconnect to its database.
  restart: unless-stopped
  stop_grace_period: 40s
  environment:
    <<: *traces
    DMQ_SERVICES: /etc/dmq/services.json
    DMQ_DB_PASSWORD: ${DMQ_DB_PASSWORD:?set it to the password of the databases}
    DMQ_LOG_FORMAT: json
  configs:
    - source: services
      target: /etc/dmq/services.json

x-broker: &broker
  build: ../..
  image: dmq-production
  restart: unless-stopped
  stop_grace_period: 40s
  environment:
    <<: *traces
    DMQ_SERVICES: /etc/dmq/services.json
    DMQ_LOG_FORMAT: json
  configs:
    - source: services
      target: /etc/dmq/services.json
  depends_on: [metadata-1, metadata-2, metadata-3]

x-health: &health
  interval: 2s
  timeout: 2s
  retries: 60

x-postgres: &postgres
  image: postgres:17
  environment:
    POSTGRES_USER: dmq
    POSTGRES_DB: dmq
    POSTGRES_PASSWORD: ${DMQ_DB_PASSWORD:?set it to the password of the databases}
  healthcheck:
    <<: *health
    # Connect over TCP. While the image initializes the database, its server listens only on a Unix socket.
    test: ["CMD", "pg_isready", "--host=localhost", "--username=dmq", "--dbname=dmq"]

services:
  postgres-1:
    <<: *postgres
    volumes: ["postgres-1:/var/lib/postgresql/data"]
  postgres-2:
    <<: *postgres
    volumes: ["postgres-2:/var/lib/postgresql/data"]
  postgres-3:
    <<: *postgres
    volumes: ["postgres-3:/var/lib/postgresql/data"]

  metadata-1:
    <<: *metadata-node
    command: ["metadata-node", "--id", "1"]
    ports: ["127.0.0.1:9091:9091"]
    depends_on: { postgres-1: { condition: service_healthy } }
    healthcheck:
      <<: *health
      test: ["CMD", "curl", "--fail", "--silent", "http://metadata-1:9091/readyz"]
  metadata-2:
    <<: *metadata-node
    command: ["metadata-node", "--id", "2"]
    ports: ["127.0.0.1:9092:9092"]
    depends_on: { postgres-2: { condition: service_healthy } }
    healthcheck:
      <<: *health
      test: ["CMD", "curl", "--fail", "--silent", "http://metadata-2:9092/readyz"]
  metadata-3:
    <<: *metadata-node
    command: ["metadata-node", "--id", "3"]
    ports: ["127.0.0.1:9093:9093"]
    depends_on: { postgres-3: { condition: service_healthy } }
    healthcheck:
      <<: *health
      test: ["CMD", "curl", "--fail", "--silent", "http://metadata-3:9093/readyz"]

  broker-101:
    <<: *broker
    command: ["broker", "--id", "101"]
    ports: ["127.0.0.1:8081:8081", "127.0.0.1:19092:19092"]
    volumes: ["broker-101:/var/lib/dmq"]
    healthcheck:
      <<: *health
      test: ["CMD", "curl", "--fail", "--silent", "http://broker-101:8081/readyz"]
  broker-102:
    <<: *broker
    command: ["broker", "--id", "102"]
    ports: ["127.0.0.1:8082:8082", "127.0.0.1:19093:19093"]
    volumes: ["broker-102:/var/lib/dmq"]
    healthcheck:
      <<: *health
      test: ["CMD", "curl", "--fail", "--silent", "http://broker-102:8082/readyz"]
  broker-103:
    <<: *broker
    command: ["broker", "--id", "103"]
    ports: ["127.0.0.1:8083:8083", "127.0.0.1:19094:19094"]
    volumes: ["broker-103:/var/lib/dmq"]
    healthcheck:
      <<: *health
      test: ["CMD", "curl", "--fail", "--silent", "http://broker-103:8083/readyz"]

  console:
    build: ../..
    image: dmq-production
    restart: unless-stopped
    command: ["console", "--host", "0.0.0.0"]
    ports: ["127.0.0.1:8080:8080"]
    environment:
      DMQ_SERVICES: /etc/dmq/services.json
      DMQ_LOG_FORMAT: json
    configs:
      - source: services
        target: /etc/dmq/services.json
    depends_on: [metadata-1, metadata-2, metadata-3]

  prometheus:
    image: prom/prometheus:v3.5.0
    ports: ["127.0.0.1:9090:9090"]
    configs:
      - source: prometheus
        target: /etc/prometheus/prometheus.yml
      - source: alerts
        target: /etc/prometheus/alerts.yml
    depends_on: [metadata-1, metadata-2, metadata-3, broker-101, broker-102, broker-103]

  # Keeps the latest traces in memory.
  jaeger:
    image: jaegertracing/jaeger:2.11.0
    ports: ["127.0.0.1:16686:16686"]

  grafana:
    image: grafana/grafana:12.1.0
    ports: ["127.0.0.1:3000:3000"]
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/dashboards/cluster.json
    volumes: ["../grafana/dashboards:/etc/dashboards:ro"]
    configs:
      - source: grafana-datasources
        target: /etc/grafana/provisioning/datasources/dmq.yml
      - source: grafana-dashboards
        target: /etc/grafana/provisioning/dashboards/dmq.yml
    depends_on: [prometheus, jaeger]

volumes:
  postgres-1:
  postgres-2:
  postgres-3:
  broker-101:
  broker-102:
  broker-103:

configs:
  # In this file, `$$` means `$`. The node reads the password from its environment.
  # Without certificates, every client that reaches a port can read and write everything. Before you publish ports for
  # other machines, encrypt the connections and limit the users as in docs/operate/security.md.
  services:
    content: |
      {
        "clusterId": "compose",
        "security": {"mode": "off"},
        "services": {
          "metadata-services": [
            {"id": 1, "host": "metadata-1", "port": 9091, "url": "http://metadata-1:9091",
             "database": "postgres://dmq:$${DMQ_DB_PASSWORD}@postgres-1/dmq"},
            {"id": 2, "host": "metadata-2", "port": 9092, "url": "http://metadata-2:9092",
             "database": "postgres://dmq:$${DMQ_DB_PASSWORD}@postgres-2/dmq"},
            {"id": 3, "host": "metadata-3", "port": 9093, "url": "http://metadata-3:9093",
             "database": "postgres://dmq:$${DMQ_DB_PASSWORD}@postgres-3/dmq"}
          ],
          "storage-services": [
            {"id": 101, "host": "broker-101", "port": 8081, "url": "http://broker-101:8081",
             "listeners": [{"name": "INTERNAL", "port": 9092},
                           {"name": "EXTERNAL", "port": 19092, "advertisedHost": "localhost"}],
             "dataDir": "/var/lib/dmq/broker-101", "rack": "a"},
            {"id": 102, "host": "broker-102", "port": 8082, "url": "http://broker-102:8082",
             "listeners": [{"name": "INTERNAL", "port": 9092},
                           {"name": "EXTERNAL", "port": 19093, "advertisedHost": "localhost"}],
             "dataDir": "/var/lib/dmq/broker-102", "rack": "b"},
            {"id": 103, "host": "broker-103", "port": 8083, "url": "http://broker-103:8083",
             "listeners": [{"name": "INTERNAL", "port": 9092},
                           {"name": "EXTERNAL", "port": 19094, "advertisedHost": "localhost"}],
             "dataDir": "/var/lib/dmq/broker-103", "rack": "c"}
          ]
        }
      }
  prometheus:
    content: |
      global:
        scrape_interval: 5s
      rule_files: [/etc/prometheus/alerts.yml]
      scrape_configs:
        - job_name: metadata-node
          static_configs:
            - targets: ["metadata-1:9091", "metadata-2:9092", "metadata-3:9093"]
        - job_name: broker
          static_configs:
            - targets: ["broker-101:8081", "broker-102:8082", "broker-103:8083"]
  alerts:
    file: ../grafana/alerts.yml
  grafana-datasources:
    content: |
      apiVersion: 1
      datasources:
        - name: Prometheus
          type: prometheus
          url: http://prometheus:9090
          isDefault: true
        - name: Jaeger
          type: jaeger
          url: http://jaeger:16686
  grafana-dashboards:
    content: |
      apiVersion: 1
      providers:
        - name: DistributedMQ
          options: {path: /etc/dashboards}
