#!/bin/sh
# Runs after an installation and after an upgrade. It starts no new node, because the operator must configure one first.
# It restarts running nodes with the new release. New connections wait in the systemd socket during the restart.
set -e
command -v systemd-sysusers >/dev/null && systemd-sysusers holon.conf
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload
  systemctl try-restart holon.service 'holon@*.service' || : # systemctl prints the reason for a failure
fi
