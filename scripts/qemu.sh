#!/usr/bin/env bash
# Unpacks Debian's current QEMU with its firmware and all of its libraries. DIR can
# be moved, also to another distribution, and any user can run DIR/qemu-system-x86_64.
# Nothing is installed on this machine. Run it again to update QEMU.
# usage: qemu.sh DIR
. "$(dirname "$0")/lib.sh"
. "$ROOT/scripts/programs.sh"
out=$(realpath -m "${1:?usage: qemu.sh DIR}")
[ -z "$(ls -A "$out" 2>/dev/null)" ] || [ -f "$out/libexec/qemu" ] || die "$out has other files: name a new directory"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

use_debian "$work/apt"
plan=$(LC_ALL=C apt-get install --simulate --no-remove --no-install-recommends qemu-system-x86 2>&1) ||
	die "apt cannot provide QEMU from Debian $DEBIAN_VERSION"$'\n'"$plan"
mapfile -t packages < <(awk '$1 == "Inst" && $2 ~ /^(z?lib|qemu-system-|seabios|gcc-.*-base)/ { print $2 "=" substr($3, 2) }' <<<"$plan")
apt-get download -q "${packages[@]}"
mkdir tree
for deb in *.deb; do dpkg-deb -X "$deb" tree >"$deb.files"; done

# take FILE TARGET: copies a file of the packages, and records it for the notices.
take() {
	install -D "$1" "new/$2"
	echo "./$(realpath --relative-to=tree "$1")" >>taken
}
program=tree/usr/bin/qemu-system-x86_64 libraries=lib/$(uname -m)-linux-gnu
loader=$(find tree -type f -name 'ld-linux*.so.*')
take "$program" libexec/qemu
take "$loader" libexec/qemu-system-x86_64 # the process gets the name of the dynamic loader
"$loader" --inhibit-cache --library-path "tree/usr/$libraries:tree/$libraries" --list "$program" >needed
while read -r name arrow path _; do
	[[ $arrow = '=>' && $name != /* ]] || continue
	[[ $path = tree/* ]] || die "QEMU needs $name, which none of its packages has"
	take "$path" "lib/$name"
done <needed
take "$(find tree -name libgcc_s.so.1)" lib/libgcc_s.so.1 # the C library loads it when a thread exits
for file in tree/usr/share/{seabios/bios{,-256k,-microvm}.bin,qemu/{kvmvapic.bin,linuxboot_dma.bin,pvh.bin,qboot.rom}}; do
	take "$file" "firmware/${file##*/}"
done
cat >new/qemu-system-x86_64 <<'EOF'
#!/bin/sh
exec "${0%/*}/libexec/qemu-system-x86_64" --inhibit-cache --library-path "${0%/*}/lib" "${0%/*}/libexec/qemu" -L "${0%/*}/firmware" "$@"
EOF

mapfile -t used < <(grep -lFxf taken ./*.files)
describe_packages new "${used[@]%.files}"
for deb in "${used[@]%.files}"; do
	name=$(dpkg-deb -f "$deb" Package)
	printf '\n======== %s ========\n\n' "$name"
	cat "tree/usr/share/doc/$name/copyright"
done >new/copyright
chmod -R a=,u+rwX,go+rX new
chmod 755 new/qemu-system-x86_64 new/libexec/*
is_new_qemu new/qemu-system-x86_64 || die "the QEMU of Debian $DEBIAN_VERSION does not run here, or lacks the machine type pc-q35-10.0"

mkdir -p "$(dirname "$out")"
rm -rf "$out"
mv new "$out"
