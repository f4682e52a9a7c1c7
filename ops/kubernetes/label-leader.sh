#!/bin/sh
# label-leader.sh URL: keeps the label dacapo-role of the pod POD in step with the bus at URL.
#
# The leader also takes the label from all other pods, since a frozen one cannot. It repeats that every two seconds: a
# former leader that wakes up may still finish what it was doing.
set -u
trap 'exit 0' TERM INT

# Not --request-timeout: with that flag, kubectl ignores the pod's service account.
label() {
    timeout 5 kubectl label --overwrite pods "$@" > /dev/null
}

labelled=unknown
turns=0
while true; do
    if curl --silent --fail --noproxy '*' --max-time 1 --output /dev/null "$1/readyz"; then
        if [ "$labelled" != leader ] || [ $((turns % 10)) = 0 ]; then
            labelled=unknown
            label "$POD" dacapo-role=leader &&
                label --selector app=dacapo,dacapo-role=leader --field-selector "metadata.name!=$POD" dacapo-role=standby &&
                labelled=leader
        fi
    elif [ "$labelled" != standby ]; then
        labelled=unknown
        label "$POD" dacapo-role=standby && labelled=standby
    fi
    turns=$((turns + 1))
    sleep 0.2
done
