set -eu
"$PGBIN/initdb" -U postgres --auth=trust --locale=C --encoding=UTF8 --wal-segsize=1
echo "include '/srv/settings.conf'" >>"$PGDATA/postgresql.conf"
printf 'host %s all all trust\n' all replication >>"$PGDATA/pg_hba.conf"
echo 'create table numbers (key text primary key, value text not null)' |
    "$PGBIN/postgres" --single -c exit_on_error=on postgres
