services:
  edge:
    extends: { file: ../../kit/services.yaml, service: python }
    command: /usr/bin/python3 -BS edge.py
    ports: ["8000:8000"]
    depends_on: [app]
  app:
    extends: { file: ../../kit/services.yaml, service: python }
    command: /usr/bin/python3 -BS community.py
