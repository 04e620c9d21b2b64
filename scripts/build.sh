#!/usr/bin/env bash
# Installs what Paddock needs to run, and builds it into bin/. Downloads, gVisor and the web console
# run beside the compiler. With "demo", the demo's image and agent are prepared at the same time.
# usage: build.sh [demo]
. "$(dirname "$0")/lib.sh"
. "$ROOT/scripts/programs.sh"
[[ $# = 0 || $* = demo ]] || die "usage: build.sh [demo]"
cd "$ROOT"
# The compiler is faster if it collects its garbage less often.
export CGO_ENABLED=0 GOGC=${GOGC:-400}

build_console() {
	provide_console_modules
	scripts/console.sh build
}

check_machine
provide_programs run # all other steps need its certificates or git
[ -x bin/paddock ] || say "building gVisor and Paddock, which takes a few minutes with empty Go caches"

in_background build_console
console=$!
[[ $# = 0 || ${IMAGE:-} ]] || in_background quiet "base image" scripts/image.sh
quiet "Go ${GOTOOLCHAIN#go}" go version # its first use downloads it
in_background provide_runtime
quiet "Go modules" go mod download
if [ $# = 1 ]; then
	# Two go commands would both compile the packages that they share, so those of the downloader come first.
	go list -export ./test/fetchagents >/dev/null
	in_background quiet "OpenCode" scripts/agents.sh opencode
fi

wait "$console" # paddock embeds it
quiet "Paddock" go build -ldflags "-s -w -X main.version=$(scripts/version.sh)" -o bin/ \
	./cmd/paddock ./cmd/paddock-guest ./cmd/paddock-vminit ./test/pushimage ./test/mockmodel/cmd/mockmodel
finish_background
provide_runtime_of_data
