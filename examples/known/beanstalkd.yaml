# beanstalkd syncs its log at most every 50 ms, and only when it writes again, so a power cut takes the last jobs.
# `-f 0` is not enough, since no new log's folder is synced. The control is paused, and keeps its power.
services:
  beanstalkd:
    command: beanstalkd -b /data -s 65536
    volumes: [/data]

x-dacapo:
  clients:
    client: { command: python3 beanstalkd_queue.py, replicas: 2 }
  checks: [queue, queue-once]
  faults: ["${MISHAP:-power-cut}"]
