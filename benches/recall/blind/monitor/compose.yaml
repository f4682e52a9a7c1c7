services:
  app:
    extends: { file: ../../kit/services.yaml, service: python }
    command: /usr/bin/python3 -BS monitor.py
    ports: ["8000:8000"]
    environment: { ADMIN_TOKEN: example-admin }
