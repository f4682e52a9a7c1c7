# Plays the story with curl, which sends a body from a pipe in chunks.
set -eu

post() {
    echo "$2" | curl --fail --silent --request POST --header 'Content-Type: application/json' --upload-file - "localhost:8000$1"
}

post /jars/1/name '{"name": "holiday"}'
post /notes '{"text": "hello"}'
post /jars/1/deposits '{"amount": 3}'
curl --silent localhost:8000/notes | grep hello
curl --silent localhost:8000/jars/1 | grep '"coins": 8'
