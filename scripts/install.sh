#!/usr/bin/env bash
# Builds the programs and installs the files of the package below PREFIX (default
# /usr), inside DESTDIR if that is set. It starts nothing: `paddock install` does.
. "$(dirname "$0")/lib.sh"
. "$ROOT/scripts/stage.sh"
prefix=${PREFIX:-/usr}
[[ $prefix = /* ]] || die "PREFIX is '$prefix': use an absolute path"
target=${DESTDIR:-}$prefix
mkdir -p "$target" && [ -w "$target" ] || die "cannot write to $target: run as root, or set PREFIX"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
[ "${CONSOLE:-}" = off ] || "$ROOT/scripts/console.sh" modules || say "the web console cannot be built; CONSOLE=off skips this step"
stage "$work/paddock"
lay_out "$work/paddock" "$target"
say "installed Paddock $VERSION in $target/lib/paddock; next, run: paddock install"
