services:
  app:
    extends: { file: ../../kit/services.yaml, service: python }
    command: /usr/bin/python3 -BS experiments.py
    ports: ["8000:8000"]
    environment: { PROVIDER: api.crowd.example }
    depends_on: [crowd]
  crowd:
    extends: { file: ../../kit/services.yaml, service: provider }
    x-dacapo: { stands_in_for: [api.crowd.example] }
