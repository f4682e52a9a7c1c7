set -eu
name=$(hostname)
# etcd 3.4 does not sync the folders of its first log and database. A power cut soon after could take both.
(until [ -d /srv/data/member/wal ]; do sleep 0.05; done; sync) &
exec etcd --name "$name" --data-dir /srv/data --logger zap --log-level warn \
    --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls "http://$name:2379" \
    --listen-peer-urls http://0.0.0.0:2380 --initial-advertise-peer-urls "http://$name:2380" \
    --initial-cluster etcd-0=http://etcd-0:2380,etcd-1=http://etcd-1:2380,etcd-2=http://etcd-2:2380
