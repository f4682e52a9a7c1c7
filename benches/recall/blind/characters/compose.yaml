services:
  app:
    extends: { file: ../../kit/services.yaml, service: python }
    command: /usr/bin/python3 -BS characters.py
    ports: ["8000:8000"]
