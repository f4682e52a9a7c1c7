# Redis syncs its log once a second, so a power cut takes what it has confirmed since.
# The control syncs each write.
services:
  redis:
    image: redis:7.0
    # The first command fixes a torn log, which is the matter of redis-torn-log.yaml.
    command: sh -c 'echo y | redis-check-aof --fix appendonlydir/*.incr.aof; exec redis-server --appendonly yes ${CONTROL:+--appendfsync always}'
    healthcheck: { test: redis-cli ping | grep -q PONG }

x-dacapo:
  clients:
    client: { command: python3 redis_set.py, replicas: 2 }
  checks: [set]
  faults: [power-cut]
