# What the services of a form extend. FORMS is this directory, and TOOLS the one that `install` has filled.
services:
  gunicorn-threads:
    command: gunicorn --bind :8000 --threads 4 with_wsgi:app
  gunicorn-default:
    command: gunicorn --bind :8000 with_wsgi:app
  gunicorn-workers:
    command: gunicorn --bind :8000 --workers 2 with_wsgi:app
  gunicorn-replicas:
    command: gunicorn --bind :8000 with_wsgi:app
    deploy: { replicas: 2 }
  gunicorn-gevent:
    command: gunicorn --bind :8000 --worker-class gevent with_wsgi:app
  gunicorn-socket:
    command: gunicorn --bind unix:/sockets/app --threads 4 with_wsgi:app
    healthcheck: { test: test -S /sockets/app }
  waitress:
    command: waitress-serve --port 8000 with_wsgi:app
  flask:
    command: flask --app with_flask run --host 0.0.0.0 --port 8000
  fastapi:
    command: uvicorn --host 0.0.0.0 with_fastapi:app
  fastapi-async:
    command: uvicorn --host 0.0.0.0 with_asyncpg:app
  django:
    command: python -m django runserver --settings django_jars.settings --noreload 0.0.0.0:8000
  express:
    command: [node, "${FORMS}/node/serve.js"]
  node-cluster:
    command: [node, "${FORMS}/node/serve.js", "2"]
  go:
    command: ["${TOOLS}/jars"]
  php-built-in:
    command: [php, -S, "0.0.0.0:8000", "${FORMS}/php/index.php"]
  php-fpm:
    command: ["${TOOLS}/php-fpm", --nodaemonize, --allow-to-run-as-root, --fpm-config, "${FORMS}/setup/php-fpm.conf"]
    volumes: [./php:/site]

  nginx:
    command: /usr/sbin/nginx -e stderr -c /setup/nginx.conf
    volumes: [./setup/nginx.conf:/setup/nginx.conf, ./setup/to-port.conf:/setup/upstream.conf, /var/lib/nginx]
  nginx-socket:
    extends: { service: nginx }
    volumes: [./setup/to-socket.conf:/setup/upstream.conf]
  nginx-fastcgi:
    extends: { service: nginx }
    volumes: [./setup/to-fastcgi.conf:/setup/upstream.conf]

  postgres:
    image: postgres:15
    environment: { POSTGRES_USER: clerk, POSTGRES_PASSWORD: sesame, POSTGRES_DB: shop }
    volumes: [./setup/postgres.sql:/docker-entrypoint-initdb.d/schema.sql]
    healthcheck: { test: pg_isready --host 127.0.0.1, interval: 1s }
  postgres-tls:
    extends: { service: postgres }
    volumes: ["${TOOLS}/tls:/tls", ./setup/postgres-tls.sh:/docker-entrypoint-initdb.d/tls.sh]
  postgres-socket:
    extends: { service: postgres }
    command: postgres -c unix_socket_directories=/sockets,/var/run/postgresql
  pgbouncer:
    command: /usr/sbin/pgbouncer /pgbouncer.ini
    user: "1000"
    volumes: [./setup/pgbouncer.ini:/pgbouncer.ini]
  mysql:
    command: /usr/sbin/mariadbd --defaults-file=/my.cnf
    volumes: [/data, ./setup/my.cnf:/my.cnf, ./setup/mysql.sql:/schema.sql]
    x-dacapo:
      prepare:
        - mariadb-install-db --no-defaults --datadir=/data --skip-test-db --innodb-log-file-size=4M --extra-file=/schema.sql
  mysql-tls:
    extends: { service: mysql }
    command: /usr/sbin/mariadbd --defaults-file=/my.cnf --ssl-cert=/tls/server.crt --ssl-key=/tls/server.key
    volumes: ["${TOOLS}/tls:/tls"]
  redis:
    image: redis
  redis-tls:
    image: redis
    command: redis-server --port 0 --tls-port 6379 --tls-auth-clients no --tls-cert-file /tls/server.crt --tls-key-file /tls/server.key
    volumes: ["${TOOLS}/tls:/tls"]
