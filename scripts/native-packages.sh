#!/usr/bin/env bash
# Downloads the sources of a Python and a Node package with native code, once for each set of pins,
# and prints their directory. test/starters compiles them.
. "$(dirname "$0")/lib.sh"
. "$ROOT/scripts/programs.sh"
out=$ROOT/.cache/native-packages-$(sha256sum <"$0" | cut -c1-12)
if ! [ -d "$out" ]; then
	mkdir -p "$ROOT/.cache"
	work=$(mktemp -d "$out.XXXXXX")
	trap 'rm -rf "$work"' EXIT
	mkdir "$work/out"
	cd "$work/out"
	npm pack --silent unix-dgram@2.0.6 nan@2.22.0 bindings@1.5.0 file-uri-to-path@1.0.0
	"$PYTHON" -m pip download --no-deps --no-binary bitarray bitarray==3.0.0
	chmod -R a+rX .
	mv -T "$work/out" "$out"
fi >&2
echo "$out"
