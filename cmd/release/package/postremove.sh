#!/bin/sh
# Runs after a removal. "purge", which only dpkg has, also deletes the configuration and the data.
# Backups are kept, because they may be the last copy.
set -e
if [ "$1" = purge ]; then
  rm -rf /etc/holon /var/lib/holon /var/lib/private/holon
fi
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload
fi
