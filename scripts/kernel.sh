#!/usr/bin/env bash
# Unpacks Debian's current cloud kernel for the microvm driver: vmlinuz, and the
# modules that its init loads. Nothing is installed on this machine. Run it again
# to update the kernel; running sandboxes keep theirs.
# usage: kernel.sh DIR
. "$(dirname "$0")/lib.sh"
out=${1:?usage: kernel.sh DIR}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

# The versioned package leaves the archive when the ABI changes; the metapackage
# always depends on the current one.
apt-get update -q
package=$(apt-cache depends linux-image-cloud-amd64 | sed -n 's/^ *Depends: \(linux-image-.*\)/\1/p')
[ -n "$package" ] || die "apt has no linux-image-cloud-amd64: see docs/guides/runtimes.md for using another kernel"
version=${package#linux-image-}
apt-get download -q "$package"
dpkg-deb -x ./*.deb tree
[ -d tree/lib ] || ln -s usr/lib tree/lib
depmod -b tree "$version"

# Numbered in load order, dependencies first.
mkdir modules
n=10
modprobe -C /dev/null -d "$work/tree" -S "$version" --show-depends -a virtio_pci virtio_blk virtio_net virtio_console ext4 overlay |
	awk '$1 == "insmod" && !seen[$2]++ { print $2 }' |
	while read -r module; do
		xz -dcf "$module" >"modules/$n-$(basename "$module" .xz)"
		n=$((n + 1))
	done

cd "$OLDPWD"
mkdir -p "$out"
rm -rf "$out/version" "$out/modules"
mv "$work/modules" "$out/"
install -m 644 "$work/tree/boot/vmlinuz-$version" "$out/vmlinuz"
echo "$version" >"$out/version" # last: setup.sh takes it to mean complete
