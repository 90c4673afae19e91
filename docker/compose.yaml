# Runs the same demo as `make demo` in containers: three nodes, a shop, a worker and 30 orders (ORDERS=… sets their number).
#   docker compose -f docker/compose.yaml up --build -d
#   docker compose -f docker/compose.yaml kill n1         kills a node, and the orders continue; `start n1` starts it again
#   docker compose -f docker/compose.yaml run --rm audit  compares the shop's ledger with the cluster; exits with 0 if they match
#   docker compose -f docker/compose.yaml --profile observability up -d    adds Prometheus (port 9090) and Grafana (port 3000)
#   docker compose -f docker/compose.yaml --profile observability down --volumes    deletes everything
# `docker-compose` works, too. BASE=… and RUNTIME=… name other base images (docs/operate/install.md).
#
# INSECURE: the nodes have no certificates, so nothing is encrypted, and the cluster has no API keys, so every client has full
# control. Ports are published only on the loopback interface of the host. Do not use this setup in a shared network.
# The name of the project is in docker/.env, because docker-compose 1.29 does not support `name:`.

x-node: &node
  image: holdfast
  command: [serve, --insecure]
  restart: unless-stopped
  stop_grace_period: 30s

x-listen: &listen
  HOLDFAST_LISTEN__API: 0.0.0.0:7100
  HOLDFAST_LISTEN__PEER: 0.0.0.0:7101
  HOLDFAST_LISTEN__ADMIN: 0.0.0.0:7102

services:
  n1:
    <<: *node
    build:
      context: ..
      dockerfile: docker/Dockerfile
      args: { BASE: "${BASE:-debian:bookworm}", RUNTIME: "${RUNTIME:-gcr.io/distroless/cc-debian12:nonroot}" }
    environment: { <<: *listen, HOLDFAST_NODE__ID: "1", HOLDFAST_ADVERTISE__API: "n1:7100", HOLDFAST_ADVERTISE__PEER: "n1:7101" }
    volumes: ["n1:/data", "backups:/backups"]
    ports: ["127.0.0.1:7100:7100", "127.0.0.1:7102:7102"]
  n2:
    <<: *node
    environment: { <<: *listen, HOLDFAST_NODE__ID: "2", HOLDFAST_ADVERTISE__API: "n2:7100", HOLDFAST_ADVERTISE__PEER: "n2:7101" }
    volumes: ["n2:/data", "backups:/backups"]
    ports: ["127.0.0.1:7200:7100", "127.0.0.1:7202:7102"]
    depends_on: [n1] # which builds the image
  n3:
    <<: *node
    environment: { <<: *listen, HOLDFAST_NODE__ID: "3", HOLDFAST_ADVERTISE__API: "n3:7100", HOLDFAST_ADVERTISE__PEER: "n3:7101" }
    volumes: ["n3:/data", "backups:/backups"]
    ports: ["127.0.0.1:7300:7100", "127.0.0.1:7302:7102"]
    depends_on: [n1]

  # Nodes do not form a cluster by themselves. Repeating this command changes nothing.
  init:
    image: holdfast
    command: [--endpoints, "n1:7100", cluster, init, --name, compose, --peers, "n1:7101,n2:7101,n3:7101"]
    healthcheck: { disable: true }
    depends_on:
      n1: { condition: service_healthy }
      n2: { condition: service_healthy }
      n3: { condition: service_healthy }
  # The nodes make backups every hour, and `verify` restores the newest one every day for a test (docs/operate/backup.md).
  backups:
    image: holdfast
    command: [--endpoints, "n1:7100,n2:7100,n3:7100", cluster, set, backup.to=/backups]
    healthcheck: { disable: true }
    restart: on-failure
    depends_on:
      init: { condition: service_completed_successfully }
  verify:
    image: holdfast
    command: [backup, verify, --from, /backups, --every, 1d]
    healthcheck: { disable: true }
    restart: unless-stopped
    volumes: ["backups:/backups"]
    depends_on: [n1]

  shop:
    image: holdfast
    command: [demo, shop, --listen, "0.0.0.0:7400", --ledger, /data/ledger.jsonl, --latency-ms, "200", --throttle, order-2]
    healthcheck: { disable: true }
    restart: unless-stopped
    volumes: ["shop:/data"]
    networks: { default: { ipv4_address: "${SUBNET:-10.213.74}.40" } } # the worker calls it by this address
    depends_on: [n1]
  worker:
    image: holdfast
    command: [demo, worker, --endpoints, "n1:7100,n2:7100,n3:7100", --shop, "${SUBNET:-10.213.74}.40:7400"]
    healthcheck: { disable: true }
    restart: unless-stopped
    stop_grace_period: 30s # a worker finishes its steps for up to ten seconds, and then returns the others
    depends_on:
      init: { condition: service_completed_successfully }
      shop: { condition: service_started }
  orders:
    image: holdfast
    command: [demo, orders, --endpoints, "n1:7100,n2:7100,n3:7100", --orders, "${ORDERS:-30}"]
    healthcheck: { disable: true }
    restart: on-failure # fails until the worker has registered the workflow
    depends_on:
      worker: { condition: service_started }
  # Waits until all orders have ended, and audits them. `up` does not start it.
  audit:
    image: holdfast
    command:
      [demo, audit, --orders, "${ORDERS:-30}", --endpoints, "n1:7100,n2:7100,n3:7100", --admins, "n1:7102,n2:7102,n3:7102", --ledger, /data/ledger.jsonl]
    healthcheck: { disable: true }
    profiles: [audit]
    volumes: ["shop:/data:ro"]

  # Metrics of the nodes, with alerts and a dashboard (docs/operate/monitor.md). They start only with this profile.
  prometheus:
    image: "${PROMETHEUS:-prom/prometheus:v3.5.0}"
    command: [--config.file=/etc/prometheus/prometheus.yml, --storage.tsdb.path=/prometheus, --storage.tsdb.retention.time=7d]
    profiles: [observability]
    restart: unless-stopped
    volumes:
      - ../deploy/monitoring/prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ../deploy/monitoring/alerts.yml:/etc/prometheus/alerts.yml:ro
      - prometheus:/prometheus
    ports: ["127.0.0.1:9090:9090"]
  grafana:
    image: "${GRAFANA:-grafana/grafana:12.1.0}"
    # Anyone on this machine can see the dashboard without a login, but not change it.
    environment: { GF_AUTH_ANONYMOUS_ENABLED: "true", GF_AUTH_DISABLE_LOGIN_FORM: "true", GF_ANALYTICS_REPORTING_ENABLED: "false", GF_ANALYTICS_CHECK_FOR_UPDATES: "false" }
    profiles: [observability]
    restart: unless-stopped
    volumes:
      - ../deploy/monitoring/grafana/provisioning:/etc/grafana/provisioning:ro
      - ../deploy/monitoring/grafana/holdfast-overview.json:/etc/holdfast/dashboards/holdfast-overview.json:ro
    ports: ["127.0.0.1:3000:3000"]
    depends_on: [prometheus]

# SUBNET=… names another network, if this one is in use.
networks: { default: { ipam: { config: [{ subnet: "${SUBNET:-10.213.74}.0/24" }] } } }
volumes: { n1: , n2: , n3: , backups: , shop: , prometheus: }
