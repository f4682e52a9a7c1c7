# A test of programs/club.py that meets each of its mistakes.
set -e
ask() { path=$1; shift; curl -fsSL --compressed -b /jar -c /jar "localhost:8080$path" "$@"; }
ask /login --data-urlencode "csrf=$(ask /login | cut -d'"' -f6)" -d password=open-sesame
ask "/seats/$(ask /seats -d '' | cut -d'"' -f4)" -d ''
for path in /votes /chair /reports; do ask $path -d ''; done
printf '\377\000\377\000\377\000' >/logo
ask /logo -X PUT -F logo=@/logo
sleep 1
ask /club
