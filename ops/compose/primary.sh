#!/bin/sh
# Sets up a new primary. Its image runs this once, then restarts the server: only then do commits wait for the replica.
set -e
psql --username postgres --set ON_ERROR_STOP=1 <<'SQL'
\getenv password POSTGRES_PASSWORD
-- With pg_monitor, a bus sees whether the replica is there.
CREATE ROLE dacapo LOGIN PASSWORD :'password' IN ROLE pg_monitor;
CREATE DATABASE dacapo OWNER dacapo;
CREATE ROLE replicator LOGIN REPLICATION PASSWORD :'password';
SELECT pg_create_physical_replication_slot('replica');
ALTER SYSTEM SET max_slot_wal_keep_size = '4GB';
ALTER SYSTEM SET synchronous_standby_names = 'replica';
SQL
echo 'host replication replicator all scram-sha-256' >> "$PGDATA/pg_hba.conf"
