services:
  notes:
    command: ./notes 8080 /data/notes unsynced
    expose: [8080]
    volumes: ["data:/data"]
volumes:
  data:
