#!/bin/sh
# Starts the installed PostgreSQL with the variables and the init scripts that its image knows.
set -eu
case ${1:-} in -*) set -- postgres "$@" ;; esac
case ${1:-} in postgres | only-initialize) ;; *) exec "$@" ;; esac

for name in POSTGRES_USER POSTGRES_PASSWORD POSTGRES_DB POSTGRES_INITDB_ARGS; do
    eval "file=\${${name}_FILE:-}"
    [ -z "$file" ] || export "$name=$(cat "$file")"
done
export POSTGRES_USER="${POSTGRES_USER:-postgres}"
export POSTGRES_DB="${POSTGRES_DB:-$POSTGRES_USER}"

sql() {
    PGHOST='' PGHOSTADDR='' psql -v ON_ERROR_STOP=1 --no-psqlrc --no-password --username "$POSTGRES_USER" "$@"
}

make_cluster() {
    if [ -z "${POSTGRES_PASSWORD:-}" ] && [ "${POSTGRES_HOST_AUTH_METHOD:-}" != trust ]; then
        echo 'error: the database has no password; set POSTGRES_PASSWORD, or POSTGRES_HOST_AUTH_METHOD=trust' >&2
        exit 1
    fi
    # Small segments and few buffers make each run cheaper. Settings of the service come later, and so count.
    set -- --username "$POSTGRES_USER" --auth-local trust --wal-segsize 1 ${POSTGRES_INITDB_WALDIR:+--waldir "$POSTGRES_INITDB_WALDIR"}
    printf '%s\n' "${POSTGRES_PASSWORD:-}" >/run/postgresql/password
    [ -z "${POSTGRES_PASSWORD:-}" ] || set -- "$@" --pwfile /run/postgresql/password
    eval "initdb \"\$@\" ${POSTGRES_INITDB_ARGS:-}"
    rm /run/postgresql/password
    printf '%s\n' "listen_addresses = '*'" 'shared_buffers = 8MB' >>"$PGDATA/postgresql.conf"
    method=md5
    if [ "$(cut -d. -f1 "$PGDATA/PG_VERSION")" -ge 14 ]; then
        method=scram-sha-256
        # By default, recovery opens and syncs each of a thousand files.
        echo 'recovery_init_sync_method = syncfs' >>"$PGDATA/postgresql.conf"
    fi
    echo "host all all all ${POSTGRES_HOST_AUTH_METHOD:-$method}" >>"$PGDATA/pg_hba.conf"
}

run_init_scripts() {
    export PGPASSWORD="${PGPASSWORD:-${POSTGRES_PASSWORD:-}}"
    PGUSER=$POSTGRES_USER pg_ctl --wait --options "-c listen_addresses=''" start
    [ "$POSTGRES_DB" = postgres ] || echo 'create database :"name"' | sql --dbname postgres --set name="$POSTGRES_DB"
    for file in /docker-entrypoint-initdb.d/*; do
        case $file in
            *.sh) if [ -x "$file" ]; then "$file"; else bash -e "$file"; fi ;;
            *.sql) sql --dbname "$POSTGRES_DB" --file "$file" ;;
            *.sql.gz) gunzip -c "$file" | sql --dbname "$POSTGRES_DB" ;;
            *.sql.xz) xzcat "$file" | sql --dbname "$POSTGRES_DB" ;;
            *.sql.zst) zstd -dc "$file" | sql --dbname "$POSTGRES_DB" ;;
        esac
    done
    pg_ctl --wait --mode fast stop
    unset PGPASSWORD
}

[ -d /run/postgresql ] || mkdir /run/postgresql
if [ ! -s "$PGDATA/PG_VERSION" ]; then
    make_cluster
    run_init_scripts
fi
[ "$1" = postgres ] || exit 0
# A power cut can leave these files empty, and PostgreSQL then refuses to start.
rm -f "$PGDATA/postmaster.pid" /run/postgresql/.s.PGSQL.*.lock
exec "$@"
