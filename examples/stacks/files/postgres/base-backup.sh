set -eu
until "$PGBIN/pg_isready" -q -h db -U postgres; do sleep 0.2; done
exec "$PGBIN/pg_basebackup" -d 'host=db user=postgres connect_timeout=2' -D "$PGDATA" \
    --checkpoint=fast --write-recovery-conf --no-manifest
