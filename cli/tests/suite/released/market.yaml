services:
  app:
    command: /usr/bin/python3 -SB market.py app
    ports: ["8080:80"]
  mail:
    command: /usr/bin/python3 -SB market.py provider
    expose: [80]
    x-dacapo: { stands_in_for: [mail.example] }
x-dacapo:
  test:
    command: /usr/bin/python3 -SB market.py test
    webhooks: [POST /hooks/*]
