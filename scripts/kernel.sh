#!/usr/bin/env bash
# Unpacks Debian's current cloud kernel: vmlinuz, modules/ and on-demand/ for the init
# of the microvm driver, and lib/modules for the emulated machine of the tests. Nothing
# is installed on this machine. Run it again to update the kernel; running and saved
# sandboxes keep theirs.
# usage: kernel.sh DIR
. "$(dirname "$0")/lib.sh"
. "$ROOT/scripts/apt.sh"
out=${1:?usage: kernel.sh DIR}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

# The versioned package leaves the archive when the ABI changes; the metapackage
# always depends on the current one.
use_debian "$work/apt"
package=$(apt-cache depends linux-image-cloud-amd64 | sed -n 's/^ *Depends: \(linux-image-.*\)/\1/p')
[ -n "$package" ] || die "apt has no linux-image-cloud-amd64: see docs/guides/microvm.md for using another kernel"
version=${package#linux-image-}
apt-get download -q "$package"
dpkg-deb -x ./*.deb tree
[ -d tree/lib ] || ln -s usr/lib tree/lib
depmod -b tree "$version"

# with_dependencies MODULE...: their files in load order, dependencies first.
with_dependencies() {
	modprobe -C /dev/null -d "$work/tree" -S "$version" --show-depends -a "$@" | awk '$1 == "insmod" && !seen[$2]++ { print $2 }'
}

mkdir modules
n=10
with_dependencies virtio_pci virtio_blk virtio_net virtio_console ext4 overlay tcp_diag |
	while read -r module; do
		xz -dcf "$module" >"modules/$n-$(basename "$module" .xz)"
		n=$((n + 1))
	done

from=tree/lib/modules/$version
# collect ROOT MODULE...: makes ROOT/lib/modules with the modules and their index.
collect() {
	local to=$1/lib/modules/$version
	mkdir -p "$to"
	cp "$from"/modules.{order,builtin*} "$to/"
	with_dependencies "${@:2}" | while read -r module; do xz -dcf "$module" >"$to/$(basename "$module" .xz)"; done
	depmod -b "$1" "$version"
}

# What a host of containers may load: packet filtering, traffic control, virtual links and loop devices.
mapfile -t common < <(find "$from"/kernel/net/{netfilter,ipv4/netfilter,ipv6/netfilter,sched} -name '*.ko*' -printf '%f\n' | sed 's/\.ko.*//')
common+=(veth dummy tun bridge loop overlay inet_diag tcp_diag)
collect host "${common[@]}" kvm_amd

# These stay in a sandbox's memory, so that its saved state needs no other file.
collect guest "${common[@]}" br_netfilter xfrm_user macvlan ipvlan vxlan fuse squashfs binfmt_misc {udp,unix,netlink}_diag
mkdir on-demand
mv guest/lib/modules/"$version"/{*.ko,modules.dep,modules.alias} on-demand/
gzip -9n on-demand/*.ko

cd "$OLDPWD"
mkdir -p "$out"
rm -rf "$out/version" "$out/modules" "$out/on-demand" "$out/lib"
mv "$work/modules" "$work/on-demand" "$work/host/lib" "$out/"
install -m 644 "$work/tree/boot/vmlinuz-$version" "$out/vmlinuz"
install -m 644 "$work/tree/usr/share/doc/$package/copyright" "$out/"
describe_packages "$out" "$work"/*.deb
echo "$version" >"$out/version" # last: setup.sh takes it to mean complete
