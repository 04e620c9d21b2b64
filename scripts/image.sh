#!/usr/bin/env bash
# Makes a root filesystem of Debian packages as a tar file, once for each list
# of packages, and prints its path.
# usage: image.sh [PACKAGES [HOOK]]; HOOK is a shell command that gets the root as $1.
. "$(dirname "$0")/lib.sh"
list=${1:-bash,coreutils,python3,git} hook=${2:-}
key=$(echo "$list$hook" | sha256sum | cut -c1-12)
tar=$ROOT/.cache/rootfs-$key.tar
if ! [ -s "$tar" ]; then
	mkdir -p "$ROOT/.cache"
	SOURCE_DATE_EPOCH=1700000000 mmdebstrap --quiet --mode=root --format=tar --variant=minbase --include="$list" ${hook:+"--customize-hook=$hook"} bookworm "$tar.new" >&2
	mv "$tar.new" "$tar"
fi
echo "$tar"
