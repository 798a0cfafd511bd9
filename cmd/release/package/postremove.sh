#!/bin/sh
# Only dpkg knows "purge", which removes configuration and data. Backups stay, for they may be all that is left.
set -e
if [ "$1" = purge ]; then
  rm -rf /etc/holon /var/lib/holon /var/lib/private/holon
fi
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload
fi
