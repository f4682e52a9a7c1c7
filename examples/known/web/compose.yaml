services:
  app:
    build: .
    ports: ["8000:8000"]
    environment:
      DATABASE_URL: postgresql://bank:secret@db/bank
    depends_on:
      db: { condition: service_healthy }
  db:
    image: postgres:15
    environment: { POSTGRES_USER: bank, POSTGRES_PASSWORD: secret }
    volumes: [./schema.sql:/docker-entrypoint-initdb.d/schema.sql]
    healthcheck: { test: pg_isready -U bank }
