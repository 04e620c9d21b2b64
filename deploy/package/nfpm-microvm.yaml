# The .deb and the .rpm with the files of the microvm driver. They go next to the real paddock
# binary, where the default settings look for them.
name: paddock-microvm
arch: ${ARCH}
platform: linux
version: ${PACKAGE_VERSION}
version_schema: none
release: ${PACKAGE_RELEASE}
section: admin
priority: optional
maintainer: The Paddock authors <paddock@example.invalid>
homepage: https://github.com/paddock-dev/paddock
license: GPL-2.0-only AND LicenseRef-see-copyright-files
description: |-
  Guest kernel and QEMU for Paddock's microVMs
  Debian's cloud kernel and QEMU, for Paddock's microvm driver only. The
  machine's own kernel, boot loader and QEMU are not changed.
# Not on paddock: this package would then be removed first, and pausing the sandboxes needs it.
depends: [e2fsprogs, util-linux]
contents:
  - {src: staged-microvm/bin/microvm, dst: /usr/lib/paddock/microvm, type: tree, packager: deb}
  - {src: staged-microvm/bin/qemu, dst: /usr/lib/paddock/qemu, type: tree, packager: deb}
  - {src: staged-microvm/bin/microvm, dst: /usr/libexec/paddock/microvm, type: tree, packager: rpm}
  - {src: staged-microvm/bin/qemu, dst: /usr/libexec/paddock/qemu, type: tree, packager: rpm}
rpm:
  buildhost: localhost
