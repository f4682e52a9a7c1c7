# Three buses on a primary and its synchronous standby. In most runs an operator promotes the standby.
x-store: &store
  DACAPO_STORE: postgres://postgres@db,standby/postgres
  DACAPO_BUS: http://bus-0:7171,http://bus-1:7171,http://bus-2:7171
  PYTHONDONTWRITEBYTECODE: 1

services:
  db:
    command: sh postgres.sh serve -c synchronous_standby_names=*
    user: "1000"
    volumes: [/data]
    x-dacapo: { prepare: [sh postgres.sh create] }
    stop_signal: SIGINT
  standby:
    command: sh postgres.sh serve
    user: "1000"
    volumes: [/data]
    x-dacapo: { prepare: [sh postgres.sh copy] }
    stop_signal: SIGINT
  # All share one token. It is kept in the database, where each of them can fetch it.
  counter:
    command: sh -c 'DACAPO_TOKEN=$$(cat /data/token) exec python3 counter.py'
    scale: 2
    environment: *store
    volumes: [/data]
    x-dacapo: { prepare: [sh postgres.sh token] }
  bus:
    command: >-
      sh -c 'exec dacapo serve --listen 0.0.0.0:7171 --auth --insecure-plain-text --advertise http://$$(hostname):7171'
    scale: 3
    environment: { <<: *store, DACAPO_PLANTED_BUG: "${BUG:-}" }
    healthcheck:
      test: [CMD, bash, -c, "exec 3<>/dev/tcp/127.0.0.1/7171; printf 'GET /readyz?role=any HTTP/1.0\\r\\n\\r\\n' >&3; read -r _ status _ <&3; [ $$status = 200 ]"]

x-dacapo:
  clients:
    judge: { command: python3 judge.py, environment: *store, spared: true }
  checks: [set]
  faults: [crash-instance, crash-several, power-cut, pause, partition]
  lasting: 12s
  operations: 60
