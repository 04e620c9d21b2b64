#!/usr/bin/env bash
# Runs make on the last commit, in a root file system of Debian 13 that starts with only Go and make.
# "demo" gets a new one; other targets continue in it, as a user would. It shares this machine's
# kernel, network, Go caches and local certificate authorities.
# usage: test-debian13.sh TARGET [VARIABLE=VALUE...]
. "$(dirname "$0")/lib.sh"
. "$ROOT/scripts/programs.sh"
[ $# -gt 0 ] || die "usage: test-debian13.sh TARGET [VARIABLE=VALUE...]"
[ "$(id -u)" = 0 ] || die "run as root"
if [ "${PADDOCK_FRESH_ROOT_PID:-}" != $$ ]; then
	PADDOCK_FRESH_ROOT_PID=$$ exec unshare --mount "$BASH" "$0" "$@"
fi
root=$ROOT/.cache/debian13

install_missing mmdebstrap=mmdebstrap git=git
[ -z "$(git -C "$ROOT" status --porcelain)" ] || die "commit your changes first: only the last commit is tested"
if [[ $1 = demo || ! -d $root/paddock/.git ]]; then
	rm -rf --one-file-system "$root"
	mkdir -p "$root"
	quiet "Debian 13" mmdebstrap --mode=root --variant=minbase --include=make --keyring="$ROOT/internal/templates/starter/debian/keys" trixie "$root"
	git init -q "$root/paddock"
fi
git -C "$root/paddock" fetch -q "$ROOT" HEAD
git -C "$root/paddock" reset -q --hard FETCH_HEAD
cp /etc/{hosts,resolv.conf} "$root/etc/"
[ ! -d /usr/local/share/ca-certificates ] || cp -r /usr/local/share/ca-certificates "$root/usr/local/share/"

mapfile -t go_dirs < <(machine_go go env GOROOT GOCACHE GOMODCACHE)
export PATH=${go_dirs[0]}/bin:/usr/sbin:/usr/bin:/sbin:/bin GOCACHE=${go_dirs[1]} GOMODCACHE=${go_dirs[2]} HOME=/root LANG=C.UTF-8
unset MAKEFLAGS MAKELEVEL TMPDIR PADDOCK_FRESH_ROOT_PID GOTOOLCHAIN GOFLAGS
mount --bind "$root" "$root"
for dir in /proc /sys /dev "${go_dirs[@]}"; do
	mkdir -p "$dir" "$root$dir"
	mount --rbind "$dir" "$root$dir"
done
mount -t tmpfs -o mode=755 run "$root/run"
# Sandboxes need user namespaces and pivot_root, which fail in a chroot.
cd "$root"
pivot_root . mnt
umount --lazy /mnt
exec make -C /paddock --no-print-directory "$@"
