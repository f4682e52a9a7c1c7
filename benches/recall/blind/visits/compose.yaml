services:
  balancer:
    extends: { file: ../../kit/services.yaml, service: python }
    command: /usr/bin/python3 -BS balancer.py
    ports: ["8000:8000"]
    depends_on: [app1, app2]
  app1:
    extends: { file: ../../kit/services.yaml, service: python }
    command: /usr/bin/python3 -BS visits.py
    environment: { PORT: "8001" }
    depends_on: { db: { condition: service_healthy } }
  app2:
    extends: { file: ../../kit/services.yaml, service: python }
    command: /usr/bin/python3 -BS visits.py
    environment: { PORT: "8002" }
    depends_on: { db: { condition: service_healthy } }
  db:
    extends: { file: ../../kit/services.yaml, service: postgres }
    volumes: [./schema.sql:/docker-entrypoint-initdb.d/schema.sql]
