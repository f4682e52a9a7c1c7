# What entry points do. It prints only what is the same on every Linux.
cd "$(mktemp -d)" || exit
trap 'echo "trap $?"; rm -r "$PWD"' EXIT
seq 30000 | sort -rn | head -n 2 | tr '\n' ' '
echo "$(echo inner | cat)" > /dev/stderr
printf '#!/bin/sh -e\necho "script $0 $1"\n' > script && printf '#!./script\n' > nested && chmod +x script nested
./script one && ./nested
cp /bin/echo own && ./own "a program on its own disk"
mkfifo named && { echo "through a named pipe" > named & } && cat named
seq 6 | xargs -P 3 -n 1 sh -c 'echo "$0" >> lines' && sort lines | paste -s -d ,
sleep 30 &
sleep 0.1 && kill $! && wait $! 2> /dev/null
echo "killed $?"
timeout 0.1 sleep 30
echo "timed out $?"
./nowhere 2> /dev/null
echo "not found $?"
yes | head -n 1
{ sleep 0.001; : > there; } &
until [ -e there ]; do :; done
ls /proc/self/fd | grep -c "^100.$"
