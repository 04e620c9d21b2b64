#!/usr/bin/env bash
# Builds releases from git history, once, for the upgrade tests in test/compat/upgrade.
# The microVM kernel and QEMU are not pinned, so the tests give every release the current ones.
#   released.sh        builds the newest release
#   released.sh all    builds every release
. "$(dirname "$0")/lib.sh"
[[ $* =~ ^(all)?$ ]] || die "usage: released.sh [all]"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# release VERSION COMMIT DIR PROGRAM...: builds the programs that DIR lacks.
release() {
	local name=$1 commit=$2 out=$3 tree=$work/$1 program
	for program in "${@:4}"; do
		[ ! -x "$out/$program" ] || continue
		if [ ! -d "$tree" ]; then
			git -C "$ROOT" cat-file -e "$commit^{commit}" 2>/dev/null ||
				die "release $name is not in this repository's history: clone it in full, or run git fetch --unshallow"
			mkdir -p "$tree/bin" "$out"
			git -C "$ROOT" archive "$commit" | tar -x -C "$tree"
		fi
		if [ "$program" != runsc ]; then
			quiet "$program of release $name" env -C "$tree" CGO_ENABLED=0 GOFLAGS="$COMPILE_FLAGS -mod=readonly" \
				go build -ldflags "-s -w -X main.version=$name" -o bin/ "./cmd/$program"
		else
			old_go 0.2 quiet "runsc of release $name" "$tree/scripts/runsc.sh" "$tree/bin/runsc"
		fi
		mv -f "$tree/bin/$program" "$out/$program.new" # a move between file systems is not atomic
		mv -f "$out/$program.new" "$out/$program"
	done
}

# With the Go and the flags of `make build`, the packages that have not changed come from the build cache.
release 0.6.0 a443c8bebbbe4a8d6ebc78c74a79977091a7b18d "$TOOLS/released-a443c8be" paddock paddock-guest paddock-vminit runsc
[ $# != 0 ] || exit 0
release 0.5.0 a419365f6ee6df9718dcc946e76f41f402dd60bd "$TOOLS/released-a419365f" paddock paddock-guest paddock-vminit runsc

# The others get Go 1.26, as they did when they were released. That also tests data that an older standard library wrote.
old_go 0.2 release 0.4.0 42bf08af671978a0ab354f11ec604ebda11c56d9 "$TOOLS/released-42bf08af" paddock paddock-guest paddock-vminit runsc
old_go 0.2 release 0.3.0 a708f9d6c754b15d7f0044ecd3642ccceaaae218 "$TOOLS/released-a708f9d6" paddock paddock-guest paddock-vminit runsc
old_go 0.2 release 0.2.0 0c01bd3c51ab4b4b25bfd84f64df3f37a89298f0 "$TOOLS/released-0c01bd3c" paddock paddock-guest runsc
old_go 0.2 release 0.1.0 f21c6855f8089e72444a1d059ae3d74a853db581 "$TOOLS/released" paddock paddock-guest runsc
