set -eu
until "$PGBIN/pg_isready" -q; do sleep 0.2; done
exec gunicorn --chdir /srv --bind 0.0.0.0:8000 --workers 2 --timeout 10 --graceful-timeout 2 flask_app:app
