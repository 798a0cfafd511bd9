#!/bin/sh
# dpkg says "remove" where rpm says 0. An upgrade comes here too, and lets the nodes run.
set -e
case "$1" in remove | 0) ;; *) exit 0 ;; esac
if [ -d /run/systemd/system ]; then
  systemctl disable --now holon.socket holon.service
  systemctl stop 'holon@*.service'
  rm -f /etc/systemd/system/*.wants/holon@*.service # disable takes no pattern
fi
