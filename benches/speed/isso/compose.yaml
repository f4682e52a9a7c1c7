# Isso, a server for comments, as an application of middle size. docs/reference/performance.md has the time of its campaign.
services:
  app:
    command: gunicorn --bind 0.0.0.0:8080 --threads 2 isso.run
    ports: ["8080:8080"]
    environment: { ISSO_SETTINGS: isso.cfg }
    volumes: [db:/db]
    x-dacapo:
      prepare: [python seed.py]
volumes:
  db:
