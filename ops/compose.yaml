# PostgreSQL with a synchronous replica, three buses, the bank, Prometheus and Grafana. See README.md.
#
#     docker compose -f ops/compose.yaml up
name: dacapo

x-database: &database
  image: postgres:17
  restart: unless-stopped
  environment:
    POSTGRES_PASSWORD: &password ${DATABASE_PASSWORD:-only-for-trying}
    PGPASSWORD: *password
  healthcheck:
    # Over TCP: while the image sets a database up, it listens on a socket file alone.
    test: [CMD, pg_isready, --host, 127.0.0.1, --username, postgres]
    interval: 1s
    retries: 120

x-store: &store
  DACAPO_STORE: postgres://dacapo@primary,replica/dacapo?log=bank
  PGPASSWORD: *password

x-image: &dacapo
  # Built by the service `tokens`.
  image: dacapo
  pull_policy: never
  restart: unless-stopped

x-bus: &bus
  <<: *dacapo
  command: [serve, --no-create, --listen, "0.0.0.0:7171", --auth, --insecure-plain-text]
  depends_on:
    tokens: { condition: service_completed_successfully }

services:
  primary:
    <<: *database
    volumes:
      - primary:/var/lib/postgresql/data
      - ./compose/primary.sh:/docker-entrypoint-initdb.d/primary.sh:ro

  replica:
    <<: *database
    user: postgres
    entrypoint: [sh, /replica.sh, primary]
    volumes:
      - replica:/var/lib/postgresql/data
      - ./compose/replica.sh:/replica.sh:ro
    depends_on:
      primary: { condition: service_healthy }

  tokens:
    image: dacapo
    pull_policy: build
    build: { context: .., dockerfile: ops/Dockerfile }
    entrypoint: [sh, /tokens.sh]
    environment: *store
    volumes:
      - tokens:/var/lib/dacapo
      - ./compose/tokens.sh:/tokens.sh:ro
    depends_on:
      replica: { condition: service_healthy }

  bus-1:
    <<: *bus
    environment: { <<: *store, DACAPO_ADVERTISE: "http://bus-1:7171" }
    ports: ["127.0.0.1:7171:7171"]

  bus-2:
    <<: *bus
    environment: { <<: *store, DACAPO_ADVERTISE: "http://bus-2:7171" }
    ports: ["127.0.0.1:7172:7171"]

  bus-3:
    <<: *bus
    environment: { <<: *store, DACAPO_ADVERTISE: "http://bus-3:7171" }
    ports: ["127.0.0.1:7173:7171"]

  bank:
    <<: *dacapo
    entrypoint:
      - sh
      - -ec
      - |
        export DACAPO_TOKEN="$$(cat /tokens/bank.token)"
        exec dacapo demo --bus "$$DACAPO_BUS" --store "$$DACAPO_STORE" --page 0.0.0.0:7777 --viewer 0.0.0.0:7878
    environment: { <<: *store, DACAPO_BUS: "http://bus-1:7171,http://bus-2:7171,http://bus-3:7171" }
    healthcheck: { disable: true }
    ports: ["127.0.0.1:7777:7777", "127.0.0.1:7878:7878"]
    volumes: ["bank:/var/lib/dacapo", "tokens:/tokens:ro"]
    depends_on:
      bus-1: { condition: service_healthy }
      bus-2: { condition: service_started }
      bus-3: { condition: service_started }

  prometheus:
    image: prom/prometheus:v3.5.0
    restart: unless-stopped
    volumes: ["./compose/prometheus.yaml:/etc/prometheus/prometheus.yml:ro", "./alerts.yaml:/etc/prometheus/alerts.yaml:ro", "tokens:/tokens:ro"]
    depends_on:
      tokens: { condition: service_completed_successfully }

  grafana:
    image: grafana/grafana:12.1.0
    restart: unless-stopped
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dacapo.json
    ports: ["127.0.0.1:3000:3000"]
    volumes:
      - ./compose/datasource.yaml:/etc/grafana/provisioning/datasources/prometheus.yaml:ro
      - ./grafana-dashboard.json:/etc/grafana/dacapo.json:ro

volumes:
  primary:
  replica:
  tokens:
  bank:
