set -eu
# A power cut can tear the last write, which was not confirmed. Redis refuses to start until it is cut off.
for log in appendonlydir/appendonly.aof.*.incr.aof; do
    [ ! -s "$log" ] || echo y | redis-check-aof --fix "$log"
done
exec redis-server /srv/redis.conf
