services:
  app:
    extends: { file: ../../kit/services.yaml, service: python }
    command: /usr/bin/python3 -BS grid.py
    ports: ["8000:8000"]
    depends_on: [storage]
  storage:
    extends: { file: ../../kit/services.yaml, service: python }
    command: /usr/bin/python3 -BS storage.py
