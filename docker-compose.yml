# A cluster for development: three metadata nodes, three brokers and the web console in one container, with the
# ports of `dmq up`. The first command builds the image; the README states how long that takes.
#
#   docker compose up --wait
#   curl -fs localhost:8080/api/v1/metadata/brokers
#   docker compose exec dmq dmq topic create orders
#   curl -fs localhost:8081/api/v1/topics/orders/records --json '{"records": [{"value": "hello"}]}'
#   kcat -b 127.0.0.1:19092 -C -t orders -e
#
# The console is at http://localhost:8080. Give Kafka clients 127.0.0.1, because `localhost` can also mean ::1, where
# the ports are not published. Clients in other containers use dmq:19192 for Kafka, dmq:8081 for REST, and
# http://schema-registry:8081 for the schema registry:
#
#   docker run --rm --network dmq-local_default dmq --metadata dmq:9091 topic create payments
#   docker run --rm --network dmq-local_default dmq consume orders --bootstrap dmq:19192
#
# To stop the cluster and delete its data:
#
#   docker compose down --volumes
#
# Needs Docker Compose 2.23.1 or later. See also docs/operate/containers.md.

name: dmq-local

services:
  dmq:
    build: .
    image: dmq
    # No registry has the image.
    pull_policy: never
    user: "10001:10001"
    # HTTP requests can use this name, too.
    hostname: dmq
    command: ["up", "--console-host", "0.0.0.0", "--console-port", "8080"]
    restart: unless-stopped
    stop_grace_period: 40s
    environment:
      DMQ_SERVICES: /etc/dmq/services.json
      DMQ_ALLOWED_HOSTS: schema-registry
    # The usual name in `schema.registry.url`.
    networks:
      default:
        aliases: [schema-registry]
    configs:
      - source: services
        target: /etc/dmq/services.json
    volumes: ["data:/var/lib/dmq"]
    # Only for clients on this machine, because connections are not authenticated.
    ports:
      - "127.0.0.1:8080:8080"
      - "127.0.0.1:9091:9091"
      - "127.0.0.1:9092:9092"
      - "127.0.0.1:9093:9093"
      - "127.0.0.1:8081:8081"
      - "127.0.0.1:8082:8082"
      - "127.0.0.1:8083:8083"
      - "127.0.0.1:19092:19092"
      - "127.0.0.1:19093:19093"
      - "127.0.0.1:19094:19094"
    healthcheck:
      test: ["CMD", "dmq", "health", "localhost:8081", "localhost:8082", "localhost:8083"]
      interval: 3s
      timeout: 15s
      start_period: 1m

volumes:
  data:

configs:
  # All processes are in one container, so loopback addresses are correct inside and outside of it.
  services:
    content: |
      {
        "clusterId": "compose",
        "security": {"mode": "off"},
        "services": {
          "metadata-services": [
            {"id": 1, "host": "0.0.0.0", "port": 9091, "url": "http://localhost:9091"},
            {"id": 2, "host": "0.0.0.0", "port": 9092, "url": "http://localhost:9092"},
            {"id": 3, "host": "0.0.0.0", "port": 9093, "url": "http://localhost:9093"}
          ],
          "storage-services": [
            {"id": 101, "host": "0.0.0.0", "port": 8081, "url": "http://localhost:8081", "rack": "a",
             "listeners": [{"name": "HOST", "port": 19092, "advertisedHost": "127.0.0.1"},
                           {"name": "CONTAINERS", "port": 19192, "advertisedHost": "dmq"}]},
            {"id": 102, "host": "0.0.0.0", "port": 8082, "url": "http://localhost:8082", "rack": "b",
             "listeners": [{"name": "HOST", "port": 19093, "advertisedHost": "127.0.0.1"},
                           {"name": "CONTAINERS", "port": 19193, "advertisedHost": "dmq"}]},
            {"id": 103, "host": "0.0.0.0", "port": 8083, "url": "http://localhost:8083", "rack": "c",
             "listeners": [{"name": "HOST", "port": 19094, "advertisedHost": "127.0.0.1"},
                           {"name": "CONTAINERS", "port": 19194, "advertisedHost": "dmq"}]}
          ]
        },
        "raft": {"profile": "local"}
      }
