#!/usr/bin/env bash
# Builds gVisor without the bundled runtime of earlier releases. Only the demo may use the result,
# because its data directory is always new.
# usage: demo-runsc.sh /PATH

# This takes the functions of runsc.sh. An option in that script would change its stamp, and with it
# rebuild gVisor in every checkout, and for the release that now shares the program.
eval "$(sed '/^case /,$d' "$(dirname "$0")/runsc.sh")"

build_previous() {
	: >"$work/bundled.gz"
	bundled=
}

[[ ${1:-} = /* ]] || die "usage: demo-runsc.sh /PATH"
build "$1"
