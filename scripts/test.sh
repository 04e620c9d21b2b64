#!/usr/bin/env bash
# Runs the unit and integration tests with the race detector. The tests start their
# own servers.
# usage: test.sh [PACKAGE... [GO-TEST-FLAG...]]
. "$(dirname "$0")/lib.sh"
isolate_tests "$@"

# The slowest packages start first, so that none of them runs alone at the end.
[ $# -gt 0 ] || set -- ./internal/master ./internal/cubelet ./test/e2e ./internal/{templatecenter,core,store} ./test/runs ./...

# SQLite and its libc are C translated to Go. They work on memory outside the Go heap,
# which the detector ignores, yet instrumenting them costs most of a database test's time.
# Do not add a package that uses sync.Map or atomic.Pointer, such as the driver
# modernc.org/sqlite: the linker may keep its uninstrumented copy of that generic code for
# the whole program, and the detector then reports false races.
uninstrumented=(-gcflags=modernc.org/{sqlite/lib,libc,memory}=-race=false -gcflags=modernc.org/sqlite=-d=checkptr=0)

# By default each race-enabled process sleeps for a second when it exits.
export GORACE="atexit_sleep_ms=0 ${GORACE:-}"
# `make check` runs vet. Many tests mostly wait, so one more package runs than there are CPUs.
go test -race "${uninstrumented[@]}" -trimpath -vet=off -toolexec "'$ROOT/scripts/link-cache.sh'" -p $(($(nproc) + 1)) -count=1 -timeout 30m "$@"
