# The nfpm configuration for the .deb and .rpm packages. Build them with `make package`, which sets the variables.
# TREE is a folder with the files that `make install` installs.
name: holon
version: ${PACKAGE_VERSION}
version_schema: none
# Packages up to release 0.3 were numbered 0.TIME.COMMIT. Without an epoch they would count as newer than every 0.x.
epoch: 1
arch: ${PACKAGE_ARCH}
section: net
maintainer: holon <holon@localhost>
license: Apache-2.0
description: |
  modular monolith in one binary, on embedded storage
  The modules user, order, gateway and registry run as one process, or as
  several nodes, with no broker or database server.

contents:
  - {src: "${TREE}", dst: /usr, type: tree, expand: true}
  - {src: "${TREE}/share/zsh/site-functions/_holon", dst: /usr/share/zsh/vendor-completions/_holon, expand: true, packager: deb}
  - {src: LICENSE, dst: /usr/share/doc/holon/copyright}
  - {src: cmd/release/package/sysusers.conf, dst: /usr/lib/sysusers.d/holon.conf}
  # All settings in this file are commented out. An upgrade does not overwrite it.
  - {src: configs/examples/holon.yaml, dst: /etc/holon/holon.yaml, type: config|noreplace}

scripts:
  postinstall: cmd/release/package/postinstall.sh
  preremove: cmd/release/package/preremove.sh
  postremove: cmd/release/package/postremove.sh

rpm:
  buildhost: localhost
