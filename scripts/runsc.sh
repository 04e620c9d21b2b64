#!/usr/bin/env bash
# Builds and edits the pinned gVisor with the patches of tools/runsc/patches: see docs/gvisor.md.
#   runsc.sh /PATH            builds runsc into that file; SPEEDUPS=off leaves out the speed patches, and the journal that needs them
#   runsc.sh old NAME /PATH   builds the runsc of tools/runsc/old/NAME, which only the memory of earlier releases needs
#   runsc.sh open DIR         creates a Git repository with upstream's tree and one commit for each patch
#   runsc.sh export DIR       replaces the patches by that repository's commits
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
module=gvisor.dev/gvisor
pin=$ROOT/tools/runsc
patches=$pin/patches
export CGO_ENABLED=0 GOFLAGS="$COMPILE_FLAGS -mod=readonly"
# The user's settings must not change a patch.
export GIT_CONFIG_GLOBAL=/dev/null GIT_CONFIG_NOSYSTEM=1
unset GIT_DIR GIT_WORK_TREE GIT_INDEX_FILE
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

pinned() { go -C "$pin" list -m -f "{{.$1}}" $module; }

# copy_upstream DIR
copy_upstream() {
	go -C "$pin" mod download $module # verified against go.sum
	cp -r --no-preserve=mode "$(pinned Dir)" "$1"
	git init -q -b paddock "$1"
}

open_tree() {
	[ ! -e "$1" ] || die "$1 exists: name a new directory"
	copy_upstream "$1"
	cd "$1"
	git config user.name Paddock
	git config user.email paddock@example.invalid
	git add --all --force
	git commit -q -m "gVisor $(pinned Version)"
	git tag upstream
	git am -q --keep --reject "$patches"/*.patch 2>"$work/log" ||
		die "a patch does not apply in $1: merge and delete the .rej files, then run git add -A and git am --continue"
	say "opened $1: git log upstream.. lists the patches"
}

export_tree() {
	cd "$1"
	git rev-parse -q --verify refs/tags/upstream >/dev/null || die "$1 was not created by runsc.sh open"
	[[ -z $(git status --porcelain) && ! -d .git/rebase-apply && ! -d .git/rebase-merge ]] ||
		die "$1 has uncommitted changes, or an unfinished am or rebase"
	git format-patch -q --keep-subject --zero-commit --no-signature --abbrev=12 -o "$work" upstream
	compgen -G "$work/*.patch" >/dev/null || die "$1 has no commits after upstream"
	rm -f "$patches"/*.patch
	mv "$work"/*.patch "$patches/"
}

# Upstream's build generates this code too. Without it, runsc compiles its filters at each start.
precompile_filters() {
	go build -trimpath -ldflags "-s -w" -o precompile $module/precompile
	for program in boot gofer/fs; do
		./precompile $program >programs
		cmp -s programs <(./precompile $program) || die "the $program filters depend on the process that compiles them"
		file=gvisor/runsc/$program/filter/filter_precompiled.go
		[ "$(grep -c 'switch programName {' $file)" = 1 ] || die "$file has changed: adapt scripts/runsc.sh"
		sed -i -e '/switch programName {/r programs' -e '/^const PrecompilationDisabledAtBuildTime/s/true/false/' $file
	done
}

# patched_module DIR: enters a new module with the patched gVisor of $pin.
patched_module() {
	local native=
	[ "$(go env GOARCH)" != "$(go env GOHOSTARCH)" ] || native=1
	mkdir "$1"
	cd "$1"
	copy_upstream gvisor
	for patch in "$pin"/patches/*.patch; do
		case ${patch##*/} in ????-speed-* | *-journal-*) [ "${SPEEDUPS:-}" != off ] || continue ;; esac
		# Only a program of the target's architecture can compile its filters.
		case ${patch##*/} in ????-speed-precompile-*) [ "$native" ] || continue ;; esac
		git -C gvisor apply "$patch" || die "${patch##*/} does not apply: see docs/gvisor.md"
	done
	cp "$pin"/go.{mod,sum} .
	go mod edit -replace $module=./gvisor
	[ ! -d gvisor/precompile ] || precompile_filters
}

# compile FILE
compile() {
	# The version names the format of memory images, and tells the cubelet that this build enforces limits.
	go build -trimpath -buildvcs=false -o "$1" -ldflags "-s -w -X $module/runsc/version.version=paddock-$(pinned Version) -X $module/runsc/cli.packageVersion=${PACKAGE_VERSION:-}" $module/runsc
}

build_old() {
	local pin=$pin/old/$1
	patched_module "$work/old"
	case $1 in
	0.2) : >gvisor/runsc/checkpointgofer/checkpointgofer.bin ;; # a large prebuilt program, for images in Google Cloud Storage
	0.6) : >gvisor/runsc/bundled.gz ;;                          # where that release embedded 0.2
	esac
	compile "$2"
}

build_current() {
	patched_module "$work/current"
	compile "$1"
}

[ "${BASH_SOURCE[0]}" = "$0" ] || return 0 # runsc-checks.sh sources this file for its functions

case $#:${1:-}:${2:-} in
2:open:*) gvisor_go open_tree "$2" ;;
2:export:*) export_tree "$2" ;;
3:old:*) old_go "$2" build_old "$2" "$3" ;;
1:/*) gvisor_go build_current "$1" ;;
*) die "usage: runsc.sh [old NAME] /PATH | open DIR | export DIR" ;;
esac
