#!/usr/bin/env bash
# Unpacks Debian's cloud kernel for the emulated arm64 machine of test/deploy/dist, once, and prints its directory.
# It has vmlinuz, an initrd that boots /init of /dev/vda, and in root/ the modules and a static BusyBox.
. "$(dirname "$0")/lib.sh"
. "$ROOT/scripts/apt.sh"
out=$ROOT/.cache/arm64-kernel-$(sha256sum <"$0" | cut -c1-12)
if ! [ -d "$out" ]; then
	mkdir -p "$ROOT/.cache"
	work=$(mktemp -d "$out.XXXXXX")
	trap 'rm -rf "$work"' EXIT
	cd "$work"
	use_debian "$work/apt"
	printf '%s\n' 'APT::Architecture "arm64";' 'APT::Architectures "arm64";' >>"$APT_CONFIG"
	apt-get update -q
	package=$(apt-cache depends linux-image-cloud-arm64 | sed -n 's/^ *Depends: \(linux-image-.*\)/\1/p')
	version=${package#linux-image-}
	apt-get download -q "$package" busybox-static
	for deb in *.deb; do dpkg-deb -x "$deb" tree; done
	ln -s usr/lib tree/lib
	depmod -b tree "$version"

	mkdir -p initrd/{dev,disk} out/root/usr/lib
	cp tree/usr/bin/busybox initrd/
	n=10
	modprobe -C /dev/null -d "$work/tree" -S "$version" --show-depends -a virtio_pci virtio_blk ext4 | awk '$1 == "insmod" && !seen[$2]++ { print $2 }' |
		while read -r module; do n=$((n + 1)) && xz -dcf "$module" >"initrd/$n.ko"; done
	cat >initrd/init <<-'INIT'
		#!/busybox sh
		for module in /*.ko; do /busybox insmod $module; done
		/busybox mount -t devtmpfs dev /dev
		/busybox mount -t ext4 -o noatime,noinit_itable /dev/vda /disk
		exec /busybox switch_root /disk /init
	INIT
	chmod +x initrd/init
	(cd initrd && find . | busybox cpio -o -H newc) >out/initrd
	mv "tree/boot/vmlinuz-$version" out/vmlinuz
	mv tree/usr/lib/modules out/root/usr/lib/
	mv tree/usr/bin/busybox out/root/
	mv -T out "$out"
fi >&2
echo "$out"
