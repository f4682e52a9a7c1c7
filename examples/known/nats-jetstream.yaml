# JetStream acknowledges a message at once and syncs every two minutes, so a power cut takes it.
# Version 2.9 has no setting against that. The control is killed again and again, but keeps its power.
services:
  nats:
    image: nats:2.9
    command: --jetstream --store_dir /data
    volumes: [data:/data]
    x-dacapo: { entrypoint: nats-server }
volumes:
  data:

x-dacapo:
  clients:
    client: { command: python3 nats_set.py, replicas: 2 }
  checks: [set]
  faults: ["${FAULT:-power-cut}"]
