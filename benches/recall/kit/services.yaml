# What the applications extend.
services:
  python:
    environment:
      FIXED: ${FIXED:-0}
      DATA: /data
      PGHOST: db
      PYTHONPATH: ../../kit:/usr/lib/python3/dist-packages
    volumes: [/data]
    restart: always
  provider:
    extends: { service: python }
    command: /usr/bin/python3 -BS ../../kit/stand_in.py
  postgres:
    image: postgres:15
    environment:
      POSTGRES_HOST_AUTH_METHOD: trust
    healthcheck:
      test: pg_isready --host 127.0.0.1
