# A serializable read is answered by one member, which may lag behind. The control reads linearizably, as is the default.
x-member: &member
  image: quay.io/coreos/etcd:v3.4.23
  x-dacapo: { entrypoint: etcd, port: 2379, ready: /health }
  environment:
    ETCD_INITIAL_CLUSTER: etcd1=http://etcd1:2380,etcd2=http://etcd2:2380,etcd3=http://etcd3:2380
    ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
    ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
    ETCD_DATA_DIR: /data
    ETCD_LOGGER: zap
    ETCD_LOG_LEVEL: error
  volumes: [/data]

services:
  etcd1:
    <<: *member
    command: --name etcd1 --advertise-client-urls http://etcd1:2379 --initial-advertise-peer-urls http://etcd1:2380
  etcd2:
    <<: *member
    command: --name etcd2 --advertise-client-urls http://etcd2:2379 --initial-advertise-peer-urls http://etcd2:2380
  etcd3:
    <<: *member
    command: --name etcd3 --advertise-client-urls http://etcd3:2379 --initial-advertise-peer-urls http://etcd3:2380

x-dacapo:
  clients:
    client:
      command: python3 etcd_register.py
      replicas: 3
      environment: { LINEARIZABLE: "${CONTROL:-}" }
  checks: [register]
  faults: [partition]
  lasting: 6s
  operations: 60
