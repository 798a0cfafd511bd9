#!/bin/sh
# Keeps an instance registered: GATEWAY=http://127.0.0.1:8080 API_KEY=holon_… lease.sh SERVICE ID HOST:PORT
# With CHECK=/health, the registry checks the instance's health at that path. The API key needs the scope registry:SERVICE.
# The key is piped to curl, so that it does not appear in the process list.
: "${3:?usage: GATEWAY=http://HOST:8080 API_KEY=holon_... $0 SERVICE ID HOST:PORT}" "${GATEWAY:?}" "${API_KEY:?}"
url="$GATEWAY/registry/services/$1/instances/$2"
check=${CHECK:+',"check":{"http":"'$CHECK'"}'}
body="{\"address\":\"$3\",\"ttl_seconds\":${TTL:-30}$check}"
request() { printf 'header = "Authorization: Bearer %s"\n' "$API_KEY" | curl -K - -sSf -m 5 "$@" "$url"; }
trap 'kill $!; request -X DELETE' EXIT
trap 'exit 0' INT TERM
while :; do
  response=$(request -X PUT -H 'Content-Type: application/json' -d "$body")
  beat=$(echo "$response" | sed -n 's/.*"heartbeat_seconds": *\([0-9]*\).*/\1/p')
  sleep "${beat:-2}" & wait $! # in the background, so that a signal interrupts the wait
done
