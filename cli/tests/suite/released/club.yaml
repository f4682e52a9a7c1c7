services:
  app:
    command: /usr/bin/python3 -S club.py
    ports: ["8080:80"]
