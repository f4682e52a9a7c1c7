#!/bin/sh
# Makes the access tokens before the first bus starts, as files in this directory.
set -eu
token() {
    [ -s "$1.token" ] || dacapo token new "$@" --db "$DACAPO_STORE" --output "$1.token"
}
token ops --administer
token bank --service '*' --publish '*@*'
token metrics --read
# Prometheus runs as another user.
chmod a+x .
chmod a+r metrics.token
