#!/usr/bin/env bash
# Builds the wheel of sdk/python for a version that version.sh printed.
# usage: python-wheel.sh DIRECTORY VERSION
. "$(dirname "$0")/lib.sh"
. "$ROOT/scripts/programs.sh"
[ $# = 2 ] || die "usage: python-wheel.sh DIRECTORY VERSION"
out=$(realpath -m "$1")
# Python writes X.Y.Z-0.TIME as X.Y.Z.devTIME, and any other suffix after a plus sign.
version=$(sed -E -e 's/-0\.([0-9]+)$/.dev\1/' -e 's/-0\.([0-9]+)\./.dev\1+/' -e '/\+/!s/-/+/' <<<"$2")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "$out"
cp -r "$ROOT"/sdk/python/{src,README.md} "$ROOT/LICENSE" "$work/"
sed "s/^version = .*/version = \"$version\"/" "$ROOT/sdk/python/pyproject.toml" >"$work/pyproject.toml"
env -C "$work" PYTHONPATH="$TOOLS/sdk-python" "$PYTHON" -m flit_core.wheel --outdir "$out"
