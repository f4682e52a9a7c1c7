# A primary that is cut off goes on confirming writes, while Sentinel promotes its replica.
# The control confirms a write only when the replica has it.
services:
  primary:
    image: redis:7.0
    command: --repl-diskless-sync-delay 0
  replica:
    image: redis:7.0
    command: --repl-diskless-sync-delay 0 --replicaof primary 6379
    depends_on: [primary]
    healthcheck:
      test: redis-cli role | grep -q connected
  sentinel:
    image: redis:7.0
    command:
      - sh
      - -c
      - |
        [ -e sentinel.conf ] || cat >sentinel.conf <<END
        sentinel resolve-hostnames yes
        sentinel monitor main primary 6379 2
        sentinel down-after-milliseconds main 1000
        sentinel failover-timeout main 3000
        END
        exec redis-sentinel sentinel.conf
    scale: 3
    depends_on:
      replica: { condition: service_healthy }

x-dacapo:
  clients:
    client:
      command: python3 redis_set.py
      replicas: 2
      environment: { SENTINELS: sentinel-0 sentinel-1 sentinel-2, WAIT: "${CONTROL:-}" }
  checks: [set]
  faults: [partition]
  lasting: 24s
