# With synchronous_commit=off, PostgreSQL confirms a commit before its log is on the disk. The control has it on.
services:
  db:
    image: postgres:15
    command: -c synchronous_commit=off ${CONTROL:+-c synchronous_commit=on}
    environment: { POSTGRES_HOST_AUTH_METHOD: trust }
    volumes: [./postgres-elements.sql:/docker-entrypoint-initdb.d/elements.sql]
    healthcheck:
      test: pg_isready -U postgres

x-dacapo:
  clients:
    client: { command: python3 postgres_set.py, replicas: 2 }
  checks: [set]
  faults: [power-cut]
  operations: 40
