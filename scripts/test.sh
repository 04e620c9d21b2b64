#!/usr/bin/env bash
# Runs every test. The services that tests need are started by the tests.
. "$(dirname "$0")/lib.sh"
cd "$ROOT"
"$ROOT/scripts/image.sh" >/dev/null
export PADDOCK_BIN=$ROOT/bin
# The pure Go SQLite is full of pointer arithmetic: checking each is a third of
# the time of what uses it, and finds nothing of ours.
go test -race '-gcflags=modernc.org/...=-d=checkptr=0' -count=1 -timeout 60m "${@:-./...}"
# The random tests ran a few seeds above. Their full counts are affordable only
# without the race detector.
if [ $# -eq 0 ]; then
	GOGC=400 MODEL_HISTORIES=10000 go test -count=1 -timeout 45m ./test/model
	GOGC=400 WALKS=200 go test -count=1 -run TestRandomWalk ./internal/workspace
fi
