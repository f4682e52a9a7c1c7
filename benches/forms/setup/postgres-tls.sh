install -m 600 /tls/server.crt /tls/server.key "$PGDATA"
echo "ssl = on" >>"$PGDATA/postgresql.conf"
