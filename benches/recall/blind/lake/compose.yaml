services:
  app:
    extends: { file: ../../kit/services.yaml, service: python }
    command: /usr/bin/python3 -BS lake.py
    ports: ["8000:8000"]
    depends_on: { db: { condition: service_healthy } }
  db:
    extends: { file: ../../kit/services.yaml, service: postgres }
    volumes: [./schema.sql:/docker-entrypoint-initdb.d/schema.sql]
