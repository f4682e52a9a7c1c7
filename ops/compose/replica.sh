#!/bin/sh
# replica.sh PRIMARY: copies that server into PGDATA the first time, then follows it.
set -eu
# The manifest is the last thing that a copy gets. A copy that broke off is refused, since its directory is not empty.
if [ ! -e "$PGDATA/backup_manifest" ]; then
    pg_basebackup --dbname "host=$1 user=replicator application_name=replica" --pgdata "$PGDATA" \
        --slot replica --write-recovery-conf --checkpoint fast
fi
chmod 700 "$PGDATA"
exec postgres
