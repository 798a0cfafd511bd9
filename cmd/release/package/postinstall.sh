#!/bin/sh
# After an installation and after an upgrade. A new node is started by whoever has configured it; one that runs changes to the
# new release, while connections wait in its socket.
set -e
command -v systemd-sysusers >/dev/null && systemd-sysusers holon.conf
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload
  systemctl try-restart holon.service 'holon@*.service' || : # systemctl has said why
fi
