#!/usr/bin/env bash
# Builds the last release from git history into .tools/released, once, for the
# upgrade test in test/compat/upgrade.
. "$(dirname "$0")/lib.sh"
commit=f21c6855f8089e72444a1d059ae3d74a853db581
out=${1:-$TOOLS/released}

[ "$(cat "$out/commit" 2>/dev/null)" != $commit ] || exit 0
git -C "$ROOT" cat-file -e "$commit^{commit}" 2>/dev/null ||
	die "the released commit $commit is not in this repository's history: clone it in full, or run git fetch --unshallow"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
git -C "$ROOT" archive $commit | tar -x -C "$work"
mkdir "$work/bin"
# With the flags of make build, packages that have not changed come from the build cache.
quiet "released paddock" env -C "$work" CGO_ENABLED=0 GOFLAGS=-mod=readonly \
	go build -trimpath -ldflags "-s -w -X main.version=${commit:0:7}" -o bin/ ./cmd/paddock ./cmd/paddock-guest
quiet "released runsc" "$work/scripts/runsc.sh" "$work/bin/runsc"

mkdir -p "$out"
rm -f "$out/commit"
mv -f "$work"/bin/* "$out/"
echo $commit >"$out/commit" # last, so that an interrupted build is repeated
