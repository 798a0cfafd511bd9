#!/bin/sh
# Installs holon and its systemd units below PREFIX (/usr/local), and starts nothing. It needs only the binary and this folder.
#
#   sudo sh install.sh BINARY
set -eu

binary=${1:?name the binary to install, such as bin/holon}
here=$(dirname "$0")
into=${DESTDIR:-}${PREFIX:-/usr/local}
etc=${DESTDIR:-}/etc/holon

if [ ! -f "$binary" ]; then
  echo "there is no $binary: run make build first" >&2
  exit 1
fi

# The service's user must be able to read the settings, whatever root's umask is.
umask 022
mkdir -p "$into/bin" "$into/lib/systemd/system" "$etc"
install -m 755 "$binary" "$into/bin/holon"
install -m 644 "$here/holon.service" "$here/holon.socket" "$into/lib/systemd/system"

if [ ! -e "$etc/holon.yaml" ]; then
  cat > "$etc/holon.yaml" <<'END'
# The settings of the service holon; `holon config reference` lists them all. Every user can read this file, so put secrets into
# holon.env. Keep data.dir, by which commands find the node.
data:
  dir: /var/lib/holon
END
  if [ -e holon.yaml ]; then
    echo "./holon.yaml is not installed, because it may hold secrets: copy the settings that the service needs to $etc/holon.yaml" >&2
  fi
fi
if [ ! -e "$etc/holon.env" ]; then
  install -m 600 /dev/null "$etc/holon.env"
fi

if [ -z "${DESTDIR:-}" ] && [ -d /run/systemd/system ]; then
  systemctl daemon-reload
fi
echo "holon is installed. Start it with: sudo systemctl enable --now holon"
echo "If it runs already: sudo systemctl restart holon"
