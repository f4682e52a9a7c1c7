# Isso, a server for comments, as an application of middle size. Install requirements.txt, and time `dacapo sim --test "python visit.py"`.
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
