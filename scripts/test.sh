#!/usr/bin/env bash
# Runs every test, in a network namespace that has only loopback: `setup.sh test`
# has downloaded what they need. The tests start their own servers.
. "$(dirname "$0")/lib.sh"
if [ "${PADDOCK_TEST_SCRIPT_PID:-}" != $$ ]; then
	PADDOCK_TEST_SCRIPT_PID=$$ exec unshare --net "$ROOT/scripts/test.sh" "$@"
fi
ip link set lo up
cd "$ROOT"
export PADDOCK_BIN=$ROOT/bin GOPROXY=off GOTOOLCHAIN=local
# The longest packages start first, so that none of them runs alone at the end.
packages=("$@")
[ $# -gt 0 ] || packages=(./test/e2e ./internal/master ./internal/cubelet ./...)
# The pure Go SQLite is full of pointer arithmetic: checking each is a third of
# the time of what uses it, and finds nothing of ours. Do not add -race=false for
# it: the detector then reports false races on values that pass through sync.Map.
go test -race '-gcflags=modernc.org/...=-d=checkptr=0' -count=1 -timeout 60m "${packages[@]}"
# The random tests ran a few seeds above. Their full counts are affordable only
# without the race detector.
if [ $# -eq 0 ]; then
	GOGC=400 MODEL_HISTORIES=10000 go test -count=1 -timeout 45m ./test/model
	GOGC=400 WALKS=200 go test -count=1 -run TestRandomWalk ./internal/workspace
	for target in FuzzJSON FuzzProto FuzzProtoJSON; do
		go test -run '^$' -fuzz "^$target\$" -fuzztime 20000x ./internal/platform/decode
	done
fi
