#!/bin/sh
# Starts or updates holon under Docker Compose. It removes no replica until it has seen that the remaining ones serve.
# shellcheck disable=SC2046,SC2086 # lists of containers, services and flags are split at blanks
set -euf
cd "$(dirname "$0")"
export COMPOSE_IGNORE_ORPHANS=true COMPOSE_REMOVE_ORPHANS=false # the other layout's replicas serve until the end
unset HOLON_ACCEPT # the compose files pass it on, and only --accept may set it

usage='usage: update.sh [--split | --all-in-one] [--to VERSION] [--accept NAMES] [--no-check] [--timeout SECONDS]
  --split, --all-in-one   change the layout; the default is the layout that runs
  --to VERSION            build nothing, and run "previous" or a version from: docker image ls PROJECT
  --accept NAMES          accept the changes that the check has named, separated by commas
  --no-check              skip the check; a new replica still refuses to lose work
  --timeout SECONDS       how long new replicas may take to become healthy, with their migrations (300)'
layout='' target='' timeout=300 skips_check=false
while [ $# -gt 0 ]; do
  case $1:${2-} in
    --split:*) layout=compose.split ;;
    --all-in-one:*) layout=compose ;;
    --to:?*) target=$2; shift ;;
    --accept:[!-]*) export HOLON_ACCEPT="${HOLON_ACCEPT:+$HOLON_ACCEPT,}$2"; shift ;;
    --no-check:*) skips_check=true ;;
    --timeout:*[!0-9]*) echo "$usage" >&2; exit 2 ;;
    --timeout:?*) timeout=$2; shift ;;
    --help:* | -h:*) echo "$usage"; exit ;;
    *) echo "$usage" >&2; exit 2 ;;
  esac
  shift
done

warn() { echo "update.sh: warning: $*" >&2; }
# fail CAUSE [REMEDY] ends the script. The remedy goes into the last line.
fail() {
  echo "update.sh: $1" >&2
  remedy=${2:-correct that, and run this command again}
  exit 1
}
# retry COUNT COMMAND... runs a command once a second until it succeeds.
retry() {
  tries=$1
  shift
  until "$@"; do
    tries=$((tries - 1))
    [ "$tries" -gt 0 ] || return 1
    sleep 1
  done
}

### Compose files

# files_of LAYOUT prints the flags for a compose file and its override file.
files_of() { if [ -f "$1.override.yaml" ]; then echo "-f $1.yaml -f $1.override.yaml"; else echo "-f $1.yaml"; fi; }
compose() { docker compose $(files_of $layout) "$@"; }
has_edits() { grep -qsvE '^[[:space:]]*(#|$)' "$1.override.yaml"; }
project_in_config() { printf '%s\n' "$config" | sed -n 's/^name: //p' | tr -d '"'; }
recreate_hint() { echo "in $PWD, run: docker compose $(files_of $layout) up --wait --no-deps --force-recreate $1"; }

choose_layout() {
  if [ -z "$layout" ] && echo "$replicas" | grep -q ' holon-'; then
    ! echo "$replicas" | grep -q ' holon ' || fail "both layouts have replicas" "run this command again with --split or --all-in-one"
    layout=compose.split
  fi
  layout=${layout:-compose}
}

# check_overrides refuses to leave a team's edits out, or to update the other layout's project.
check_overrides() {
  for file in compose.override.yml compose.split.override.yml docker-compose.override.yaml docker-compose.override.yml; do
    [ ! -e $file ] || fail "$file would be ignored: move its content to compose.override.yaml or compose.split.override.yaml"
  done
  for other in compose compose.split; do
    ! has_edits $other || has_edits $layout || fail "the edits in $other.override.yaml do not apply to this layout: repeat them in \
$layout.override.yaml, for the services of $layout.yaml. If that layout needs none, write \"services: {}\" there"
  done
  [ "$(project_in_config)" = "$project" ] ||
    fail "the two layouts name different projects: remove their own names, and put COMPOSE_PROJECT_NAME=NAME into $PWD/.env"
}

# read_services sets $services to one line for each service of $config: SERVICE IMAGE SCALE CONNECTIONS [MODULES].
read_services() {
  services=$(printf '%s\n' "$config" | tr -d '"' | awk '
    /^[^ ]/ { section = $1 }
    section != "services:" { next }
    /^  [^ ]/ { name = substr($1, 1, length($1) - 1); image[name] = "-"; scale[name] = 1 }
    /^    image:/ { image[name] = $2 }
    /^    scale:|^      replicas:/ { scale[name] = $2 }
    /^      HOLON_DATABASE_CONNECTIONS:/ { connections[name] = $2 + 1 } # a starting node opens one beside its pool
    line_before == "      - --modules" { modules[name] = $2 }
    { line_before = $0 }
    END { for (name in image) print name, image[name], scale[name], connections[name] + 0, modules[name] }' | sort)
}

# plan_scales sets $scales to the arguments with which "compose up" adds $wanted new replicas. Together with the old ones, they need
# $needed connections. $supporting lists the other services.
plan_scales() {
  scales='' supporting='' wanted=0
  needed=$(echo "$replicas" | awk '{ sum += $4 } END { print sum + 0 }')
  while read -r service image scale connections _; do
    if [ "$image" != "$project" ]; then
      [ "$image" != holon ] || fail "the service $service has another project's image: write \${COMPOSE_PROJECT_NAME} instead of holon"
      supporting="$supporting $service"
      continue
    fi
    present=$(echo "$replicas" | grep -cF " $service " || true)
    [ "$scale" -ge "$present" ] || $has_both_sets || scale=$present
    scales="$scales --scale $service=$((present + scale)) $service"
    wanted=$((wanted + scale))
    needed=$((needed + scale * connections))
  done << END
$services
END
  [ "$wanted" -gt 0 ] || fail "no service in $layout.yaml has the image $project"
}

### Containers

containers() { docker ps -aq --filter "label=com.docker.compose.project=$project" --filter label=com.docker.compose.oneoff=False "$@"; }
container_of() { containers --filter "label=com.docker.compose.service=$1" | head -n 1; }

# read_replicas sets $replicas to one line for each container of the program, in either layout, newest first: ID SERVICE IMAGE CONNECTIONS.
read_replicas() {
  replicas=$(containers)
  [ -z "$replicas" ] || replicas=$(docker inspect -f \
    '{{.Config.Image}} {{.Id}} {{index .Config.Labels "com.docker.compose.service"}} {{.Image}} {{.State.Status}} {{json .Config.Env}}' $replicas)
  replicas=$(printf '%s\n' "$replicas" | awk -v project="$project" '$1 == project {
    print $2, $3, $4, ($5 == "running" && split($0, part, "\"HOLON_DATABASE_CONNECTIONS=") > 1 ? part[2] + 1 : 0) }')
}
all_replicas() { echo "$replicas" | cut -d' ' -f1; }
# image_of ID... prints the image of the first replica that exists.
image_of() { for id; do echo "$replicas" | grep "^$id " || true; done | awk 'NR == 1 { print $3 }'; }
version_of() { docker exec "$1" /holon version -o json | sed -n 's/^ *"version": "\(.*\)",$/\1/p'; }

# Docker's own health status may be half a minute old, so these functions ask the containers.
is_ready() { docker exec "$1" /holon health > /dev/null 2>&1; }
ready_replicas() { for id in $(all_replicas); do ! is_ready "$id" || echo "$id"; done; }
are_ready() {
  [ $# -gt 0 ] || return 1
  for id; do is_ready "$id" || return 1; done
}
are_serving() { retry 3 are_ready "$@" && retry 15 proxy_answers; }

# await_health returns when all new replicas are healthy. "up --wait" would also wait for old replicas, which may be broken.
await_health() {
  while :; do
    states=$(docker inspect -f '{{.Id}} {{.State.Status}} {{.RestartCount}} {{.State.Health.Status}}' $new)
    unready=$(echo "$states" | grep -v ' running 0 healthy$') || return 0
    if failed=$(echo "$unready" | grep -v ' running 0 '); then
      docker logs --tail 30 "${failed%% *}" >&2
      fail "a new replica has exited; its log is above"
    elif [ "$timeout" -le 0 ]; then
      docker logs --tail 30 "${unready%% *}" >&2
      docker exec "${unready%% *}" /holon health >&2 || true
      fail "a new replica is not healthy; its log is above" "run this command again, with a higher --timeout if a migration needs longer"
    fi
    sleep 1
    timeout=$((timeout - 1))
  done
}

# warn_of_pending_edits names the supporting services that an edit has not reached. Recreating one makes requests fail for a moment, so that
# is left to the operator.
warn_of_pending_edits() {
  for service in $supporting; do
    applied=$(docker inspect -f '{{index .Config.Labels "com.docker.compose.config-hash"}}' "$(container_of $service)") || continue
    [ "$(compose config --hash $service)" = "$service $applied" ] ||
      warn "$service was created from other settings, or by another version of Compose. To apply them, $(recreate_hint $service)"
  done
}

### Proxy

has_proxy() { printf '%s\n' "$config" | grep -q '^  proxy:'; }
proxy_runs() { docker inspect -f '{{.State.Status}}' "$(container_of proxy)" | grep -qx running; }
# Compose may have given the container the host's http_proxy, which -Y turns off.
proxy_answers() { ! has_proxy || docker exec "$(container_of proxy)" wget -Y off -qO /dev/null http://127.0.0.1:8080/health 2> /dev/null; }
fail_for_proxy() {
  docker logs --tail 30 "$(container_of proxy)" >&2
  fail "$@"
}

# revive_proxy replaces a proxy that keeps exiting. It serves nothing, and its files may have been corrected since.
revive_proxy() {
  if ! has_proxy || retry 3 proxy_runs; then return; fi
  compose up -d --no-deps --force-recreate proxy
  sleep 3
  proxy_runs || fail_for_proxy "the proxy exits; its log is above"
}

# warn_of_unread_files names the files that have changed since the proxy has read them.
warn_of_unread_files() {
  has_proxy || return 0
  touch -d "$(docker inspect -f '{{.State.StartedAt}}' "$(container_of proxy)")" .update-proxy-start 2> /dev/null || return 0
  find haproxy.cfg secrets/tls.pem -newer .update-proxy-start 2> /dev/null | while read -r file; do
    warn "$file has changed since the proxy has started. To apply it, $(recreate_hint proxy)"
  done
  rm .update-proxy-start
}

### Images

image_field() { docker image inspect -f "$1" "$2" 2> /dev/null || true; }
image_id() { image_field '{{.Id}}' "$1"; }
# Docker may have dropped the image of a running container. That must not block updates.
name_image() { [ -z "$1" ] || docker tag "$1" "$2" || warn "cannot give the running image the name $2"; }
# own_images NAME prints TAG and ID of the images with that name which Compose has built for this project.
own_images() { docker image ls --no-trunc --filter "label=com.docker.compose.project=$project" --format '{{.Tag}} {{.ID}}' "$1"; }

build_image() {
  version=$(date -u +%Y%m%d-%H%M%S)$(git log -1 --no-show-signature --format=-%h 2> /dev/null || true)
  [ -z "$(git status --porcelain -- ../../.. 2> /dev/null)" ] || version=$version-dirty
  if ! compose build --build-arg "VERSION=$version"; then
    docker buildx version > /dev/null 2>&1 || warn "Docker has no buildx plugin, which later versions of Compose need: install it"
    fail "the build has failed"
  fi
  docker tag "$project" "$project:$version"
}

select_image() {
  version=$target
  [ -n "$(image_id "$project:$target")" ] || fail "there is no version $target" "choose one from: docker image ls $project"
  docker tag "$project:$target" "$project"
}

# digest_of prints a digest of a replica's code and settings. For an image that has none, it prints the image's ID.
digest_of() { docker cp "$1:/etc/program-digest" - 2> /dev/null | tar -xOf - 2> /dev/null | grep . || image_of "$1"; }

# release_before prints the image that ran before the new replicas. A build of the same code and settings is no other release.
release_before() {
  own_digest=$(digest_of $new)
  for id in $incumbents; do
    if [ -n "$(image_of "$id")" ] && [ "$(digest_of "$id")" != "$own_digest" ]; then
      image_of "$id"
      return
    fi
  done
}

# remove_old_images keeps the last five builds, the running one, the previous one, and all names that somebody else has given.
remove_old_images() {
  in_use="$(image_id "$project") $(image_id "$project:previous")"
  own_images "$project" | grep -E '^[0-9]{8}-[0-9]{6}[ -]' | sort -r | tail -n +6 | while read -r tag image; do
    case $in_use in *"$image"*) continue ;; esac
    docker image rm "$project:$tag" > /dev/null || warn "cannot remove the old image $project:$tag"
  done
}

### Database

check_connections() {
  echo "$services" | grep -q '^postgres ' || return 0
  compose up --wait --no-deps --no-recreate postgres
  allowed=$(compose exec -T postgres psql -U holon -Atc 'SHOW max_connections' < /dev/null)
  needed=$((needed + 10)) # for operators
  [ "$needed" -le "$allowed" ] || fail "old and new replicas need $needed connections, but PostgreSQL allows $allowed" \
    "raise max_connections in $layout.override.yaml; $(recreate_hint postgres); then run this command again"
}

goes_back() {
  [ "$target" != previous ] || return 0
  [ -n "$target" ] && expr "$(image_field '{{.Created}}' "$project")" '<=' "$(image_field '{{.Created}}' "$old_image")" > /dev/null
}

# has_data reports whether a replica of a service works on the database now.
has_data() { for id in $ready; do echo "$replicas" | grep -q "^$id $1 .* [1-9][0-9]*$" && return; done; false; }

# check_service SERVICE [MODULES] runs the new image's check with the settings of a service, and prints the verdict.
check_service() {
  echo "checking version $version against the data of $1"
  is_safe=true
  verdict=$(compose run --rm --no-deps -T "$1" check ${2:+--modules "$2"} 2>&1 < /dev/null) || is_safe=false
  if echo "$verdict" | grep -q 'no module has data there' && ! has_data "$1"; then
    echo "$1 has no data yet"
    return
  fi
  printf '%s\n' "$verdict"
  ! echo "$verdict" | grep -q '^older nodes:' || can_go_back=false
  $is_safe || passes=false
}

# check_release stops an update that is not safe. Without old replicas, and when going back, it leaves the decision to the new replicas.
check_release() {
  passes=true
  while read -r service image _ connections modules; do
    [ "$image" != "$project" ] || [ "$connections" = 0 ] || check_service "$service" "$modules"
  done << END
$services
END
  [ -n "$old" ] || return 0
  if ! $passes; then
    goes_back || fail "the check has failed; its result is above" "correct the cause, or run this command again with --accept NAME or --no-check"
    warn "going back although the check has failed"
  fi
  if ! $can_go_back; then
    warn "this release breaks the running one. In 10 s the old replicas begin to respond with 503, until the new ones have migrated \
the data. To cancel, press Ctrl-C now; afterwards you cannot count on going back"
    sleep 10
  fi
}

### Journal

# The journal lists the replicas to keep: the old ones until all new ones serve, and then the new ones. So finish undoes or completes an
# update that has ended at any step.
keep() {
  printf '%s\n' none "$@" > "$journal.next"
  mv "$journal.next" "$journal"
}
kept() { tail -n +2 "$journal"; }
others() { all_replicas | grep -vxFf "$journal" || true; }

# finish removes the other replicas, and then the journal. Unless the kept ones serve, as after a breaking migration, the others may be all
# that does. Then both sets and the journal stay.
finish() {
  [ -f "$journal" ] || return 0
  read_replicas
  surplus=$(others)
  if [ -n "$surplus" ]; then
    are_serving $(kept) || { restart_surplus; return; }
    : > "$journal.stopping"
    docker stop $surplus > /dev/null
    are_serving $(kept) || { restart_surplus; return; } # a migration has just run, or the proxy has reached only the others
    docker rm -v $surplus > /dev/null
  fi
  rm -f "$journal.stopping" "$journal.new" "$journal"
}

# restart_surplus starts the replicas that finish has begun to stop.
restart_surplus() {
  [ -f "$journal.stopping" ] || return 0
  for id in $surplus; do is_ready "$id" || docker stop "$id" > /dev/null; done # an interrupted stop may still be under way
  docker start $surplus > /dev/null
  rm "$journal.stopping"
  retry 15 proxy_answers || true
}

# keep_new puts the new replicas into the journal. $journal.new has the image that becomes the previous one, or "none", and then those replicas.
keep_new() {
  read -r next_previous next_kept < "$journal.new"
  [ "$next_previous" = none ] || name_image "$next_previous" "$project:previous"
  keep $next_kept
  rm "$journal.new"
}

# resume undoes an earlier update that has left its journal. If only its new replicas serve, resume completes it instead.
resume() {
  finish
  if [ -f "$journal" ] && [ -f "$journal.new" ] && are_serving $(cut -d' ' -f2- "$journal.new"); then
    keep_new
    finish
  fi
}

# describe_service prints which version serves, and gives its image the name with which Compose adds replicas.
describe_service() {
  read_replicas
  ready=$(ready_replicas)
  name_image "$(image_of $ready $(all_replicas | tail -n 1))" "$project"
  share="$(echo $ready | wc -w | tr -d ' ') of $(all_replicas | wc -w | tr -d ' ') replicas"
  versions=$(for id in $ready; do version_of "$id"; done | sort -u | awk '{ printf "%s%s", (NR > 1 ? " and " : ""), $0 }')
  if [ -z "$ready" ]; then
    echo "no replica serves"
  elif retry 3 proxy_answers; then
    echo "$share serve version $versions"
  else
    echo "the proxy does not answer, although $share are ready with version $versions"
  fi
}

# give_up runs whenever the script ends early. Another Ctrl-C only ends its current step.
give_up() {
  trap : INT TERM HUP PIPE
  set +e
  (set -e; finish)
  [ ! -f "$journal.stopping" ] || (set -e; finish) # it was interrupted while it may have stopped the only replicas that serve
  [ ! -f "$journal" ] || remedy="no replica was removed; $remedy"
  state=$(set -e; describe_service)
  rm .update-lock
  echo "update.sh: $outcome: ${state:-Docker does not say which version serves}; $remedy" >&2
  exit 1
}

### Update

outcome='the update has not finished' remedy='run this command again'
trap 'exit 1' INT TERM HUP PIPE
trap 'echo "update.sh: nothing was changed; $remedy" >&2; exit 1' EXIT
config=$(docker compose $(files_of compose) config) || fail "Compose cannot read its files"
project=$(project_in_config)
journal=.update.$project
if owner=$(readlink .update-lock) && ! kill -0 "$owner" 2> /dev/null && [ ! -d "/proc/$owner" ]; then rm .update-lock; fi
ln -s $$ .update-lock || fail "another update runs as process $owner" "wait for it; if it does not run, remove $PWD/.update-lock"
trap give_up EXIT

resume
read_replicas
old=$(all_replicas)
ready=$(ready_replicas)
# The first of the incumbents has the release that runs. If both sets of an earlier update have stayed, this update replaces them all.
has_both_sets=false incumbents="$ready $old"
if [ -f "$journal" ]; then
  has_both_sets=true incumbents="$(echo "$ready" | grep -xFf "$journal" || true) $ready $(kept)"
fi
old_image=$(image_of $incumbents)

choose_layout
config=$(compose config) || fail "Compose cannot read its files"
check_overrides
read_services
plan_scales

name_image "$old_image" "$project:before-update" # Docker may drop an image that the build leaves without a name
if [ -n "$target" ]; then select_image; else build_image; fi

[ ! -O haproxy.cfg ] || chmod a+r haproxy.cfg # HAProxy runs as another user
[ -z "$supporting" ] || compose up -d --no-deps --no-recreate $supporting ||
  fail "a supporting service does not start" "correct that; $(recreate_hint SERVICE); then run this command again"
can_go_back=true
check_connections
if $skips_check; then can_go_back=false; else check_release; fi
revive_proxy

keep $old
compose up -d --no-build --no-deps --no-recreate $scales
read_replicas
new=$(others)
[ "$(echo "$new" | grep -c .)" = "$wanted" ] || fail "Compose has not created $wanted new replicas"
previous=$(release_before)
former_previous=$(image_id "$project:previous")
# The way back renames the previous image only at its end. Otherwise a second run of an interrupted one would go forward again.
if [ "$target" = previous ]; then echo none $new; else echo "${previous:-none}" $new; fi > "$journal.new"

echo "waiting for $wanted replicas of version $version"
await_health
sleep 3 # other containers need this long to notice the new replicas
await_health
retry 15 proxy_answers ||
  fail_for_proxy "the proxy does not answer; its log is above" "correct that; $(recreate_hint proxy); then run this command again"
[ -z "$target" ] || version=$(version_of $new | grep .)

keep_new
finish
if [ -f "$journal" ]; then
  keep $old
  name_image "$former_previous" "$project:previous"
  fail "the new replicas do not serve without the old ones"
fi
outcome='the update has finished' remedy='nothing is left to do'
[ "$target" != previous ] || name_image "$previous" "$project:previous"

remove_old_images
warn_of_pending_edits
warn_of_unread_files
trap 'rm .update-lock' EXIT
if [ -n "$previous" ] && $can_go_back && ! $has_both_sets; then
  echo "version $version runs; to go back: sh $0 --to previous"
else
  echo "version $version runs"
fi
