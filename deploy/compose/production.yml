# A secure cluster on one machine: three metadata nodes with one Postgres server each, three brokers, and the web
# console at http://localhost:8080. All clients use TLS and log in. docs/operate/containers.md has the details.
#
# Start it from the root of the repository. The service `admin` runs `dmq` as the administrator:
#
#   export COMPOSE_FILE=deploy/compose/production.yml
#   docker compose up --wait
#   docker compose run --rm admin cluster status
#
# Add a user, and connect from this machine:
#
#   export DMQ_PASSWORD=$(openssl rand -hex 16)
#   echo "$DMQ_PASSWORD" | docker compose run --rm -T admin user add alice --password-stdin
#   docker compose run --rm admin allow alice admin
#   docker compose cp console:/etc/dmq/security/ca.crt .
#   dmq --metadata 127.0.0.1:9091 --security-directory . --user alice topic create orders
#   curl -fs --cacert ca.crt -u "alice:$DMQ_PASSWORD" https://localhost:8081/api/v1/topics/orders/records \
#        --json '{"records": [{"value": "hello"}]}'
#   kcat -b 127.0.0.1:19092 -C -t orders -e -X security.protocol=sasl_ssl -X ssl.ca.location=ca.crt \
#        -X sasl.mechanisms=SCRAM-SHA-256 -X sasl.username=alice -X sasl.password="$DMQ_PASSWORD"
#
# Other containers in the network dmq_default connect to broker-101:9092. To delete the cluster with all its data:
#
#   docker compose --profile '*' down --volumes

name: dmq

x-hardened: &hardened
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  pids_limit: 1024
  mem_limit: 512m
  logging:
    driver: json-file
    options: { max-size: 20m, max-file: "5" }

x-server: &server
  <<: *hardened
  restart: unless-stopped

x-dmq: &dmq
  image: dmq-production
  # The service `certificates` builds the image. No registry has it.
  pull_policy: never
  user: "10001:10001"

x-environment: &environment
  DMQ_SERVICES: /etc/dmq/services.json
  DMQ_LOG_FORMAT: json
  # Without a value, Compose passes on the variable of its own environment.
  OTEL_EXPORTER_OTLP_ENDPOINT:
  OTEL_TRACES_SAMPLER_ARG: "0.01"

x-services-json: &services-json ./services.json:/etc/dmq/services.json:ro

x-certificates: &certificates
  certificates: { condition: service_completed_successfully }

x-health: &health
  interval: 5s
  timeout: 10s
  # A broker is ready when it has recovered its logs and has caught up.
  start_period: 30m

# A server has no network, and needs no password: only its metadata node mounts the volume with its socket.
x-postgres: &postgres
  <<: *server
  image: postgres:17
  user: postgres
  network_mode: none
  cpus: 1
  environment: { POSTGRES_USER: dmq, POSTGRES_DB: dmq, POSTGRES_HOST_AUTH_METHOD: trust }
  healthcheck:
    <<: *health
    # While the image initializes the database, a temporary server listens on the socket, but not on TCP.
    test: [CMD, pg_isready, --host=127.0.0.1, --username=dmq, --dbname=dmq]

x-metadata-node: &metadata-node
  <<: [*server, *dmq]
  cpus: 1
  mem_limit: 1g
  stop_grace_period: 40s
  environment: *environment

x-broker: &broker
  <<: [*server, *dmq]
  cpus: ${DMQ_BROKER_CPUS:-2}
  mem_limit: ${DMQ_BROKER_MEMORY:-2g}
  # A broker serves until the controller grants its shutdown. The shutdown itself takes up to 30 s.
  stop_grace_period: 300s
  environment:
    <<: *environment
    DMQ_SHUTDOWN_WAIT_MS: "270000"
    DMQ_ALLOWED_HOSTS: schema-registry
  # Each broker serves https://schema-registry:8081.
  networks: { default: { aliases: [schema-registry] } }
  depends_on: [metadata-1, metadata-2, metadata-3]

x-admin: &admin
  <<: [*hardened, *dmq]
  environment: { DMQ_SERVICES: /etc/dmq/services.json }
  volumes: [*services-json, "admin-tls:/etc/dmq/security:ro"]

services:
  # Creates and renews the certificates, and exits. No other service has the keys of the CAs.
  certificates:
    <<: [*hardened, *dmq]
    build: ../..
    command: [sh, /etc/dmq/certificates.sh]
    # It gives the files to the users of the other services.
    user: "0:0"
    cap_add: [CHOWN, DAC_OVERRIDE, FOWNER]
    network_mode: none
    environment:
      DMQ_SERVICES: /etc/dmq/services.json
      # The `advertisedHost` of the listener EXTERNAL in services.json.
      PUBLIC_HOST: 127.0.0.1
    volumes:
      - *services-json
      - ./certificates.sh:/etc/dmq/certificates.sh:ro
      - ca:/out/ca
      - admin-tls:/out/admin
      - console-tls:/out/console
      - prometheus-tls:/out/prometheus
      - grafana-password:/out/grafana
      - metadata-1-tls:/out/metadata-1
      - metadata-2-tls:/out/metadata-2
      - metadata-3-tls:/out/metadata-3
      - broker-101-tls:/out/broker-101
      - broker-102-tls:/out/broker-102
      - broker-103-tls:/out/broker-103

  admin:
    <<: *admin
    profiles: [tools]

  postgres-1:
    <<: *postgres
    volumes: ["postgres-1:/var/lib/postgresql/data", "postgres-1-socket:/var/run/postgresql"]
  postgres-2:
    <<: *postgres
    volumes: ["postgres-2:/var/lib/postgresql/data", "postgres-2-socket:/var/run/postgresql"]
  postgres-3:
    <<: *postgres
    volumes: ["postgres-3:/var/lib/postgresql/data", "postgres-3-socket:/var/run/postgresql"]

  metadata-1:
    <<: *metadata-node
    command: [metadata-node, --id, "1"]
    ports: ["127.0.0.1:9091:9091"]
    volumes: [*services-json, "metadata-1-tls:/etc/dmq/security:ro", "postgres-1-socket:/run/postgresql:ro"]
    depends_on: { <<: *certificates, postgres-1: { condition: service_healthy } }
    healthcheck: { <<: *health, test: [CMD, dmq, health, "localhost:9091"] }
  metadata-2:
    <<: *metadata-node
    command: [metadata-node, --id, "2"]
    ports: ["127.0.0.1:9092:9092"]
    volumes: [*services-json, "metadata-2-tls:/etc/dmq/security:ro", "postgres-2-socket:/run/postgresql:ro"]
    depends_on: { <<: *certificates, postgres-2: { condition: service_healthy } }
    healthcheck: { <<: *health, test: [CMD, dmq, health, "localhost:9092"] }
  metadata-3:
    <<: *metadata-node
    command: [metadata-node, --id, "3"]
    ports: ["127.0.0.1:9093:9093"]
    volumes: [*services-json, "metadata-3-tls:/etc/dmq/security:ro", "postgres-3-socket:/run/postgresql:ro"]
    depends_on: { <<: *certificates, postgres-3: { condition: service_healthy } }
    healthcheck: { <<: *health, test: [CMD, dmq, health, "localhost:9093"] }

  broker-101:
    <<: *broker
    command: [broker, --id, "101"]
    ports: ["127.0.0.1:8081:8081", "127.0.0.1:19092:19092"]
    volumes: [*services-json, "broker-101-tls:/etc/dmq/security:ro", "broker-101:/var/lib/dmq"]
    healthcheck: { <<: *health, test: [CMD, dmq, health, "localhost:8081"] }
  broker-102:
    <<: *broker
    command: [broker, --id, "102"]
    ports: ["127.0.0.1:8082:8082", "127.0.0.1:19093:19093"]
    volumes: [*services-json, "broker-102-tls:/etc/dmq/security:ro", "broker-102:/var/lib/dmq"]
    healthcheck: { <<: *health, test: [CMD, dmq, health, "localhost:8082"] }
  broker-103:
    <<: *broker
    command: [broker, --id, "103"]
    ports: ["127.0.0.1:8083:8083", "127.0.0.1:19094:19094"]
    volumes: [*services-json, "broker-103-tls:/etc/dmq/security:ro", "broker-103:/var/lib/dmq"]
    healthcheck: { <<: *health, test: [CMD, dmq, health, "localhost:8083"] }

  console:
    <<: [*server, *dmq]
    # Browsers on this machine arrive from the address of Docker's gateway. The console has no TLS, so publish its
    # port only on 127.0.0.1.
    command: [console, --host, 0.0.0.0, --accept-remote-logins]
    ports: ["127.0.0.1:8080:8080"]
    cpus: 1
    environment: { DMQ_SERVICES: /etc/dmq/services.json, DMQ_LOG_FORMAT: json }
    volumes: [*services-json, "console-tls:/etc/dmq/security:ro"]
    depends_on: *certificates

  # Allows the user of Prometheus's certificate to read the metrics, and exits.
  prometheus-permissions:
    <<: *admin
    profiles: [monitoring]
    command: [allow, prometheus, monitor, --timeout, 2m]
    depends_on: [metadata-1, metadata-2, metadata-3]

  # Prometheus and Jaeger have no logins, so their ports are not published. Grafana shows their data.
  prometheus:
    <<: *server
    image: prom/prometheus:v3.5.0
    profiles: [monitoring]
    cpus: 1
    mem_limit: 1g
    volumes:
      - ./prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ../grafana/alerts.yml:/etc/prometheus/alerts.yml:ro
      - prometheus-tls:/etc/dmq/security:ro
      - prometheus:/prometheus
    depends_on: { prometheus-permissions: { condition: service_completed_successfully } }

  # Keeps the latest traces in memory.
  jaeger:
    <<: *server
    image: jaegertracing/jaeger:2.11.0
    profiles: [monitoring]
    cpus: 1
    mem_limit: 1g

  grafana:
    <<: *server
    image: grafana/grafana:12.1.0
    profiles: [monitoring]
    ports: ["127.0.0.1:3000:3000"]
    cpus: 1
    environment:
      GF_SECURITY_ADMIN_PASSWORD__FILE: /etc/dmq/grafana/password
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/dashboards/cluster.json
    volumes:
      - ./grafana-datasources.yml:/etc/grafana/provisioning/datasources/dmq.yml:ro
      - ./grafana-dashboards.yml:/etc/grafana/provisioning/dashboards/dmq.yml:ro
      - ../grafana/dashboards:/etc/dashboards:ro
      - grafana-password:/etc/dmq/grafana:ro
      - grafana:/var/lib/grafana
    depends_on: *certificates

volumes:
  ca:
  admin-tls:
  console-tls:
  postgres-1:
  postgres-1-socket:
  metadata-1-tls:
  postgres-2:
  postgres-2-socket:
  metadata-2-tls:
  postgres-3:
  postgres-3-socket:
  metadata-3-tls:
  broker-101:
  broker-101-tls:
  broker-102:
  broker-102-tls:
  broker-103:
  broker-103-tls:
  prometheus:
  prometheus-tls:
  grafana:
  grafana-password:
