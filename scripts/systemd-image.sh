#!/usr/bin/env bash
# Makes the root filesystem of the systemd host in test/deploy/systemd, once, and prints its path.
. "$(dirname "$0")/lib.sh"
exec unshare --mount "$ROOT/scripts/image.sh" \
	systemd-sysv,udev,dbus,linux-image-cloud-amd64,tiny-initramfs,nftables,ca-certificates,iproute2,procps,curl,sudo,rpm \
	'chroot "$1" mktirfs -o /boot/initrd -m no -M no --include-modules=virtio_pci,virtio_blk "$(ls "$1/lib/modules")" && cp "$1"/boot/vmlinuz-* "$1/boot/kernel"'
