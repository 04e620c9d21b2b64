# The .deb and the .rpm. scripts/package.sh runs nfpm on a copy of this directory.
name: paddock
arch: ${ARCH}
platform: linux
version: ${PACKAGE_VERSION}
version_schema: none
release: ${PACKAGE_RELEASE}
section: admin
priority: optional
maintainer: The Paddock authors <paddock@example.invalid>
homepage: https://github.com/paddock-dev/paddock
license: Apache-2.0
description: |-
  Self-hosted sandbox platform
  Builds templates from container images and runs sandboxes and coding agents
  in gVisor, which is included. Run "paddock install" to start it under systemd.
depends: [nftables, ca-certificates]
recommends: [e2fsprogs]
contents:
  - {dst: /usr/lib/paddock, type: dir}
  - {src: staged/bin/*, dst: /usr/lib/paddock/, packager: deb, file_info: {mode: 0755}}
  # SELinux lets a service leave init_t only from a bin_t file, and /usr/lib is lib_t.
  - {dst: /usr/libexec/paddock, type: dir, packager: rpm}
  - {src: staged/bin/*, dst: /usr/libexec/paddock/, packager: rpm, file_info: {mode: 0755}}
  - {src: ../../libexec/paddock/paddock, dst: /usr/lib/paddock/paddock, type: symlink, packager: rpm, file_info: {mode: 0777}}
  - {src: ../../libexec/paddock/paddock-guest, dst: /usr/lib/paddock/paddock-guest, type: symlink, packager: rpm, file_info: {mode: 0777}}
  - {src: ../../libexec/paddock/paddock-vminit, dst: /usr/lib/paddock/paddock-vminit, type: symlink, packager: rpm, file_info: {mode: 0777}}
  - {src: ../../libexec/paddock/runsc, dst: /usr/lib/paddock/runsc, type: symlink, packager: rpm, file_info: {mode: 0777}}
  - {src: ../../libexec/paddock/runsc-0.2, dst: /usr/lib/paddock/runsc-0.2, type: symlink, packager: rpm, file_info: {mode: 0777}}
  - {src: ../../libexec/paddock/runsc-0.6, dst: /usr/lib/paddock/runsc-0.6, type: symlink, packager: rpm, file_info: {mode: 0777}}
  - {src: ../lib/paddock/paddock, dst: /usr/bin/paddock, type: symlink, file_info: {mode: 0777}}
  - {dst: /usr/share/doc/paddock, type: dir}
  - {src: staged/LICENSE, dst: /usr/share/doc/paddock/LICENSE}
  - {src: staged/THIRD_PARTY_NOTICES, dst: /usr/share/doc/paddock/THIRD_PARTY_NOTICES}
  - {src: needrestart.conf, dst: /etc/needrestart/conf.d/paddock.conf, type: config, packager: deb, file_info: {mode: 0644}}
scripts:
  postinstall: postinstall.sh
  preremove: preremove.sh
rpm:
  buildhost: localhost
