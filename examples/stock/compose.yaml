services:
  app:
    command: target/debug/stock
    ports: ["8000:8000"]
    environment:
      DATABASE_URL: postgres://stock:secret@db/stock
    depends_on:
      db: { condition: service_healthy }
  db:
    image: postgres:15
    ports: ["5432:5432"]
    environment: { POSTGRES_USER: stock, POSTGRES_PASSWORD: secret }
    healthcheck: { test: pg_isready -U stock }
