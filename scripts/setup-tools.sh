#!/usr/bin/env bash
# Downloads the tools with which test/runs compares a cached setup with a cold one, once for each set of
# pins, and prints their directory.
. "$(dirname "$0")/lib.sh"
. "$ROOT/scripts/programs.sh"
out=$ROOT/.cache/setup-tools-$(sha256sum <"$0" | cut -c1-12)
if ! [ -d "$out" ]; then
	mkdir -p "$ROOT/.cache"
	work=$(mktemp -d "$out.XXXXXX")
	trap 'rm -rf "$work"' EXIT
	mkdir "$work/out"
	cd "$work/out"
	for package in pnpm@10.34.10 husky@9.1.7 pegjs@0.10.0; do
		mv "$(npm pack --silent "$package")" "${package%@*}.tgz"
	done
	"$PYTHON" -m pip download --no-deps --only-binary :all: --dest wheels uv==0.14.0 flit_core==4.2.0
	mv -T "$work/out" "$out"
fi >&2
echo "$out"
