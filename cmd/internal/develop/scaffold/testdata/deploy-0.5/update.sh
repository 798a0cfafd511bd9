#!/bin/sh
# Starts or updates shop under Docker Compose. All new replicas are healthy before an old one stops.
# shellcheck disable=SC2086 # lists of containers, services and flags are split at blanks
set -euf
cd "$(dirname "$0")"
export COMPOSE_IGNORE_ORPHANS=true COMPOSE_REMOVE_ORPHANS=false # the other layout's replicas serve until the end

usage='usage: update.sh [--split | --all-in-one] [--to VERSION] [--timeout SECONDS]
  --split, --all-in-one   change the layout; the default is the layout that runs
  --to VERSION            build nothing, and run "previous" or a version from: docker image ls shop
  --timeout SECONDS       how long new replicas may take to become healthy, with their migrations (300)'
file='' version='' timeout=300
while [ $# -gt 0 ]; do
  case $1:${2-} in
    --split:*) file=compose.split.yaml ;;
    --all-in-one:*) file=compose.yaml ;;
    --to:?*) version=$2; shift ;;
    --timeout:*[!0-9]*) echo "$usage" >&2; exit 2 ;;
    --timeout:?*) timeout=$2; shift ;;
    --help:* | -h:*) echo "$usage"; exit ;;
    *) echo "$usage" >&2; exit 2 ;;
  esac
  shift
done

fail() { echo "update.sh: $*" >&2; exit 1; }
compose() { docker compose -f "${file:-compose.yaml}" "$@"; }
health_of() { docker inspect -f '{{.Id}} {{.State.Status}} {{.RestartCount}} {{.State.Health.Status}}' "$@"; }
# Docker may have dropped the image of a running container. That must not block updates.
name_image() { docker tag "$1" "$2" || echo "update.sh: warning: cannot give the running image the name $2" >&2; }

# read_replicas sets $replicas to one line for each container of the program, in either layout: ID SERVICE IMAGE CONNECTIONS.
read_replicas() {
  replicas=$(docker ps -aq --filter "label=com.docker.compose.project=$project" --filter label=com.docker.compose.oneoff=False)
  [ -z "$replicas" ] || replicas=$(docker inspect -f \
    '{{.Config.Image}} {{.Id}} {{index .Config.Labels "com.docker.compose.service"}} {{.Image}} {{json .Config.Env}}' $replicas)
  replicas=$(printf '%s\n' "$replicas" | awk '$1 == "shop" {
    print $2, $3, $4, (split($0, part, "\"HOLON_DATABASE_CONNECTIONS=") > 1 ? part[2] + 1 : 0) }')
}

# The journal lists the replicas to keep: the old ones until all new ones are healthy, and then the new ones. So finish undoes or
# completes an update that has ended at any step.
keep() { printf '%s\n' none "$@" > "$journal.next"; mv "$journal.next" "$journal"; }
others() { echo "$replicas" | grep -vwFf "$journal" | cut -d' ' -f1; }
finish() {
  [ -f "$journal" ] || return 0
  read_replicas
  surplus=$(others) kept_image=$(echo "$replicas" | grep -wFf "$journal" | awk 'NR == 1 { print $3 }')
  [ -z "$kept_image" ] || name_image "$kept_image" shop
  [ -z "$surplus" ] || { docker stop $surplus; docker rm -v $surplus; } > /dev/null
  rm "$journal"
}

# await_health returns when all new replicas are healthy. "up --wait" would also wait for old replicas, which may be broken.
await_health() {
  while :; do
    states=$(health_of $new)
    unready=$(echo "$states" | grep -v ' running 0 healthy$') || return 0
    if failed=$(echo "$unready" | grep -v ' running 0 '); then
      docker logs --tail 30 "${failed%% *}" >&2
      fail "a new replica has exited; its log is above"
    elif [ "$timeout" -le 0 ]; then
      docker logs --tail 30 "${unready%% *}" >&2
      docker exec "${unready%% *}" /shop health >&2 || true
      fail "a new replica is not healthy; if a migration needs longer, raise --timeout"
    fi
    sleep 1
    timeout=$((timeout - 1))
  done
}

trap 'exit 1' INT TERM HUP
config=$(compose config) || exit 1
project=$(printf '%s\n' "$config" | sed -n 's/^name: //p' | tr -d '"')
journal=.update.$project outcome='the update has failed, and the old replicas stay'
if owner=$(readlink .update-lock) && ! kill -0 "$owner" 2> /dev/null && [ ! -d "/proc/$owner" ]; then rm .update-lock; fi
ln -s $$ .update-lock || fail "another update runs as process $owner; if it does not, remove $PWD/.update-lock"
# An earlier update may have left its journal. Unless its replicas are all healthy, the others may be all that serves. Then they stay
# until this update replaces both sets.
has_both_sets=false
if [ -f "$journal" ] && ! { kept=$(grep -vx none "$journal") && states=$(health_of $kept) && ! echo "$states" | grep -qv ' running .* healthy$'; }; then
  has_both_sets=true
  rm "$journal"
fi
trap 'set +e; (set -e; finish); rm .update-lock; fail "$outcome; you can run this command again"' EXIT
finish

read_replicas
if [ -z "$file" ] && echo "$replicas" | grep -q ' shop-'; then
  ! echo "$replicas" | grep -q ' shop ' || fail "both layouts have replicas: add --split or --all-in-one"
  file=compose.split.yaml
fi
config=$(compose config)
# Each line of $services is: SERVICE IMAGE SCALE CONNECTIONS.
services=$(printf '%s\n' "$config" | tr -d '"' | awk '
  /^[^ ]/ { section = $1 }
  section != "services:" { next }
  /^  [^ ]/ { name = substr($1, 1, length($1) - 1); image[name] = "-"; scale[name] = 1 }
  /^    image:/ { image[name] = $2 }
  /^    scale:|^      replicas:/ { scale[name] = $2 }
  /^      HOLON_DATABASE_CONNECTIONS:/ { connections[name] = $2 + 1 } # a starting node opens one beside its pool
  END { for (name in image) print name, image[name], scale[name], connections[name] + 0 }')
scales='' supporting='' wanted=0 needed=$(echo "$replicas" | awk '{ sum += $4 } END { print sum + 0 }')
while read -r service image scale connections; do
  [ "$image" = shop ] || { supporting="$supporting $service"; continue; }
  present=$(echo "$replicas" | grep -cF " $service " || true)
  [ "$scale" -ge "$present" ] || $has_both_sets || scale=$present
  scales="$scales --scale $service=$((present + scale)) $service" wanted=$((wanted + scale)) needed=$((needed + scale * connections))
done << END
$services
END
[ "$wanted" -gt 0 ] || fail "no service in ${file:-compose.yaml} has the image shop"
old=$(echo "$replicas" | cut -d' ' -f1) old_image=$(echo "$replicas" | awk 'NR == 1 { print $3 }')
keep $old
[ -z "$old_image" ] || name_image "$old_image" shop:before-update # Docker may drop an image that the build leaves without a name

if [ -n "$version" ]; then
  docker tag "shop:$version" shop
else
  version=$(date -u +%Y%m%d-%H%M%S)$(git log -1 --no-show-signature --format=-%h 2> /dev/null || true)
  (cd .. && go mod vendor -o deploy/vendor)
  compose build --build-arg "VERSION=$version"
  docker tag shop "shop:$version"
fi

[ ! -O haproxy.cfg ] || chmod a+r haproxy.cfg # HAProxy runs as another user
[ -z "$supporting" ] || compose up -d --no-deps --no-recreate $supporting
if echo "$services" | grep -q '^postgres '; then
  compose up --wait --no-deps --no-recreate postgres
  allowed=$(compose exec -T postgres psql -U shop -Atc 'SHOW max_connections' < /dev/null)
  needed=$((needed + 10)) # for operators
  [ "$needed" -le "$allowed" ] || fail "old and new replicas need $needed connections, but PostgreSQL allows $allowed: raise" \
    "max_connections in both compose files, and restart it with: docker compose -f $PWD/compose.yaml up --wait postgres"
fi

compose up -d --no-build --no-deps --no-recreate $scales
read_replicas
new=$(others)
[ "$(echo "$new" | grep -c .)" = "$wanted" ] || fail "Compose has not created $wanted new replicas"
echo "waiting for $wanted replicas of version $version"
await_health
sleep 3 # other containers need this long to notice the new replicas
await_health

[ -z "$old_image" ] || name_image "$old_image" shop:previous
keep $new
outcome="version $version runs, but old replicas may be left"
finish
trap 'rm .update-lock' EXIT
echo "version $version runs${old:+; to go back: sh $0 --to previous}"
