#!/usr/bin/env bash
# Checks the patches of gVisor: see docs/gvisor.md.
#   runsc-checks.sh structs         fails if a patch changes a saved struct
#   runsc-checks.sh upstream [REV]  applies the patches to upstream's newest revision, or to REV, and builds that
. "$(dirname "$0")/runsc.sh"

check_saved_structs() {
	local changed
	gvisor_go copy_upstream "$work/patched"
	for patch in "$patches"/*.patch; do git -C "$work/patched" apply "$patch"; done
	mapfile -t changed < <(git apply --numstat "$patches"/*.patch | cut -f3)
	go -C "$ROOT" run -trimpath ./test/savedstructs "$(gvisor_go pinned Dir)" "$work/patched" "${changed[@]}"
}

# try_revision REV: continues after a patch that does not apply, to show all the work that a new pin takes.
try_revision() {
	local failed=0
	export GOTOOLCHAIN=auto GOFLAGS=-mod=mod
	cp -r "$pin" "$work/pin"
	pin=$work/pin
	go -C "$pin" get "$module@$1"
	say "gVisor $(pinned Version)"
	copy_upstream "$work/tried"
	for patch in "$patches"/*.patch; do
		git -C "$work/tried" apply --reject "$patch" 2>"$work/log" && continue
		failed=$((failed + 1))
		echo "${patch##*/}:"
		grep '^error: \(patch failed\|.*: No such file\|.*: already exists\)' "$work/log" || cat "$work/log"
	done
	[ $failed = 0 ] || die "$failed patches do not apply to $(pinned Version): see docs/gvisor.md"
	build_current "$work/runsc"
	say "all patches apply, and runsc builds"
}

case $#:${1:-} in
1:structs) check_saved_structs ;;
[12]:upstream) try_revision "${2:-go}" ;; # the branch with the generated code
*) die "usage: runsc-checks.sh structs | upstream [REV]" ;;
esac
