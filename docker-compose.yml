# Three controllers and three brokers in one container, for development. They have the same ports as with `dmq up`:
#
#   docker compose up --wait       # the first time, this builds the image; the README states how long it takes
#   docker compose exec dmq dmq topic create orders
#   curl -s localhost:8081/api/v1/topics/orders/records -H 'content-type: application/json' \
#        -d '{"records": [{"value": "hello"}]}'
#   kcat -b localhost:19092 -C -t orders -e
#   docker compose down --volumes  # deletes the data
#
# Clients in other containers of this file connect to dmq:19192. deploy/compose/production.yml has one container for each
# process. Needs Docker Compose 2.23.1 or later.

name: dmq-local

services:
  dmq:
    build: .
    image: dmq
    # HTTP requests can use this name, too.
    hostname: dmq
    command: ["up"]
    restart: unless-stopped
    stop_grace_period: 40s
    environment:
      DMQ_SERVICES: /etc/dmq/services.json
    configs:
      - source: services
        target: /etc/dmq/services.json
    volumes: ["data:/var/lib/dmq"]
    # Only for clients on this machine, because connections are not authenticated.
    ports:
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
      test: ["CMD", "dmq", "cluster", "status"]
      interval: 5s
      timeout: 15s
      retries: 12

volumes:
  data:

configs:
  # All processes are in one container, so `localhost` is correct inside and outside of it.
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
             "listeners": [{"name": "HOST", "port": 19092},
                           {"name": "CONTAINERS", "port": 19192, "advertisedHost": "dmq"}]},
            {"id": 102, "host": "0.0.0.0", "port": 8082, "url": "http://localhost:8082", "rack": "b",
             "listeners": [{"name": "HOST", "port": 19093},
                           {"name": "CONTAINERS", "port": 19193, "advertisedHost": "dmq"}]},
            {"id": 103, "host": "0.0.0.0", "port": 8083, "url": "http://localhost:8083", "rack": "c",
             "listeners": [{"name": "HOST", "port": 19094},
                           {"name": "CONTAINERS", "port": 19194, "advertisedHost": "dmq"}]}
          ]
        },
        "raft": {"profile": "local"}
      }
