# At REPEATABLE READ, InnoDB lets a transaction overwrite what another has committed since it read.
# The control has innodb_snapshot_isolation, which refuses the later one.
services:
  db:
    image: mariadb:10.11
    volumes: [/data, ./mariadb-bank.sql:/bank.sql]
    x-dacapo:
      prepare:
        - mariadb-install-db --no-defaults --datadir=/data --skip-test-db --innodb-log-file-size=4M --extra-file=/bank.sql
      command: >-
        mariadbd --no-defaults --user=root --datadir=/data --socket=/data/socket --skip-name-resolve
        --innodb-log-file-size=4M --innodb-buffer-pool-size=8M --innodb-use-native-aio=0
        --innodb-snapshot-isolation=${CONTROL:-0}

x-dacapo:
  clients:
    client: { command: python3 mariadb_bank.py, replicas: 3 }
  checks: [bank]
  faults: [delay]
  lasting: 4s
  operations: 30
