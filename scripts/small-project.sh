#!/usr/bin/env bash
# Downloads More Itertools, a published project whose tests need only Python, once, and prints the path of its source archive.
. "$(dirname "$0")/lib.sh"
. "$ROOT/scripts/programs.sh"
version=10.8.0
out=$ROOT/.cache/more_itertools-$version.tar.gz
[ -s "$out" ] || "$PYTHON" -m pip download --no-deps --no-binary more-itertools --dest "$ROOT/.cache" "more-itertools==$version" >&2
echo "$out"
