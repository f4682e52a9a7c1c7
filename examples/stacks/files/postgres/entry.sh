set -eu
# A power cut can leave this file empty, and PostgreSQL then refuses to start.
rm -f "$PGDATA/postmaster.pid"
exec "$PGBIN/postgres" "$@"
