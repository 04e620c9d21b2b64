# Sourced by the other scripts.
set -euo pipefail
ROOT=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
TOOLS=$ROOT/.tools
export PATH=$TOOLS/bin:$ROOT/bin:/usr/sbin:/sbin:$PATH

# Paddock is built with the Go that go.mod names as its toolchain, so a flaw in the machine's Go does not
# reach its programs. The go command downloads that version from the module proxy, and verifies it.
GOTOOLCHAIN=$(sed -n 's/^toolchain //p' "$ROOT/go.mod")
export GOTOOLCHAIN

# machine_go COMMAND...: runs a command with the Go that is installed on this machine.
# A script that a test starts inherits MACHINE_GOROOT, because `go test` puts the pinned Go first in PATH.
MACHINE_GOROOT=${MACHINE_GOROOT:-$(GOTOOLCHAIN=local go -C / env GOROOT 2>/dev/null || true)}
export MACHINE_GOROOT
machine_go() { GOTOOLCHAIN=local GOROOT=$MACHINE_GOROOT PATH=$MACHINE_GOROOT/bin:$PATH "$@"; }

# Every go command that a script or a test starts gets the same flags, so that each package is compiled only once.
# All programs are linked without debug information, so the compiler need not produce any.
COMPILE_FLAGS='-trimpath -gcflags=all=-dwarf=false'
if [[ ${GOFLAGS:-} != *"$COMPILE_FLAGS"* ]]; then
	GOFLAGS="$(machine_go go -C / env GOFLAGS 2>/dev/null || true) $COMPILE_FLAGS" # setup reports a missing Go
	export GOFLAGS
fi

say() { printf '==> %s\n' "$*"; }
die() { printf 'error: %s\n' "$*" >&2; exit 1; }

# with_progress NAME COMMAND...: reports each minute that the command is still running.
with_progress() {
	local name=$1 began=$SECONDS status=0 pipe
	shift
	# The reporter ends when the pipe closes. It is not this shell's child, so `wait` ignores it.
	exec {pipe}> >(
		while read -rt 60 || [ $? -gt 128 ]; do echo "    $name: still running after $((SECONDS - began)) s"; done <&0 >&2 &
	)
	"$@" {pipe}>&- || status=$?
	exec {pipe}>&-
	return $status
}

# logged FILE COMMAND...
logged() { "${@:2}" >"$1" 2>&1; }

# quiet NAME COMMAND...: prints one line on success, and the command's output on failure.
quiet() {
	local name=$1 log began=$SECONDS
	shift
	log=$(mktemp)
	if ! with_progress "$name" logged "$log" "$@"; then
		cat "$log" >&2
		rm -f "$log"
		die "$name failed"
	fi
	rm -f "$log"
	say "$name ($((SECONDS - began)) s)"
}

# in_background COMMAND...: starts a step that runs beside the following ones, and sets $! to its process.
# Call finish_background before the script ends. If the script fails first, it still waits for the step.
background_steps=()
in_background() {
	{
		trap - INT # background jobs ignore Ctrl-C by default
		"$@"
	} </dev/null &
	background_steps+=($!)
	trap wait EXIT
}

# finish_background waits for all of those steps, and fails if one of them has failed.
finish_background() {
	local step status=0
	for step in "${background_steps[@]}"; do wait "$step" || status=$?; done
	background_steps=()
	return $status
}

# free_port: prints an unused loopback port.
free_port() {
	# Below the ephemeral ports, which any connection may take. Each call runs in a
	# subshell of its own, so its pid keeps it from repeating the calls before.
	local p try
	for try in {0..99}; do
		p=$((21000 + (BASHPID + try * 997) % 11000))
		(exec 3<>"/dev/tcp/127.0.0.1/$p") 2>/dev/null || { echo "$p"; return; }
	done
	die "no free port"
}

# await WHAT SECONDS COMMAND...: retries the command until it succeeds.
await() {
	local what=$1 end=$((SECONDS + $2))
	shift 2
	until "$@" >/dev/null 2>&1; do
		[ $SECONDS -lt $end ] || die "timed out waiting for $what"
		sleep 0.05
	done
}

# gvisor_go COMMAND...: runs a command with the Go of tools/runsc/go.mod, which Go downloads from the
# module proxy. No other version will do: gVisor's assembly has offsets into the Go runtime's structs.
gvisor_go() { GOTOOLCHAIN=go$(sed -n 's/^go //p' "$ROOT/tools/runsc/go.mod") "$@"; }

# OLD_RUNTIMES are the directories of tools/runsc/old. Each is named after the last release that had its gVisor.
OLD_RUNTIMES=(0.2 0.6)

# old_go NAME COMMAND...: runs a command with the Go that an old gVisor was written for, as gvisor_go does.
old_go() { GOTOOLCHAIN=$(sed -n 's/^go /go/p; s/^toolchain //p' "$ROOT/tools/runsc/old/$1/go.mod" | tail -n 1) "${@:2}"; }

# runsc_stamp TREE: identifies the gVisor that a source tree builds.
runsc_stamp() {
	echo "$(find "$1/tools/runsc" "$1/scripts/runsc.sh" -type f -print0 | LC_ALL=C sort -z | xargs -0 cat | sha256sum | cut -c1-16)-$(go env GOVERSION)"
}

# go_test ARGS...: runs tests without reusing results. `make check` runs vet.
go_test() { with_progress tests bare_go_test "$@"; }

# bare_go_test is go_test for callers that report the progress themselves.
bare_go_test() {
	go test -vet=off -count=1 -toolexec "'$ROOT/scripts/link-cache.sh'" -exec "'$ROOT/scripts/own-mounts.sh'" "$@"
}

# isolate_tests ARGS...: restarts the calling script in a network namespace that has
# only loopback. Setup has already downloaded everything the tests need.
isolate_tests() {
	if [ "${PADDOCK_TEST_SCRIPT_PID:-}" != $$ ]; then
		PADDOCK_TEST_SCRIPT_PID=$$ exec unshare --net "$BASH" "$0" "$@"
	fi
	ip link set lo up
	cd "$ROOT"
	export PADDOCK_BIN=$ROOT/bin GOPROXY=off
}
