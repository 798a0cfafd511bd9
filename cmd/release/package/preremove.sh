#!/bin/sh
# Stops the nodes before a removal, for which dpkg passes "remove" and rpm passes 0.
# An upgrade runs this script too, with another argument, and leaves the nodes running.
set -e
case "$1" in remove | 0) ;; *) exit 0 ;; esac
if [ -d /run/systemd/system ]; then
  systemctl disable --now holon.socket holon.service
  systemctl stop 'holon@*.service'
  rm -f /etc/systemd/system/*.wants/holon@*.service # systemctl disable does not accept patterns
fi
