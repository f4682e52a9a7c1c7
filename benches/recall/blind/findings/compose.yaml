services:
  app:
    extends: { file: ../../kit/services.yaml, service: python }
    command: /usr/bin/python3 -BS findings.py
    ports: ["8000:8000"]
    environment: { PROVIDER: api.mail.example }
    depends_on: [mail]
  mail:
    extends: { file: ../../kit/services.yaml, service: provider }
    x-dacapo: { stands_in_for: [api.mail.example] }
