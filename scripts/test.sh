#!/usr/bin/env bash
# Runs the unit and integration tests, which start their own servers. RACE=1 adds the race detector.
# usage: test.sh [PACKAGE... [GO-TEST-FLAG...]]
. "$(dirname "$0")/lib.sh"
isolate_tests "$@"

# The suite is CPU-bound, and much of its time would go to wake-ups and page faults, which
# are slow in a virtual machine. Every process of the tests inherits these settings: timers may
# fire 2 ms late, a thread that wakes does not preempt another, and freed memory stays mapped.
# `make test-slice` and the demos run with the defaults.
echo 2000000 >/proc/$$/timerslack_ns || true
chrt --batch --pid 0 $$ || true
export GOGC=${GOGC:-300} GODEBUG=madvdontneed=0${GODEBUG:+,$GODEBUG}
# By default each race-enabled process also sleeps for a second when it exits.
export GORACE="atexit_sleep_ms=0 clear_shadow_mmap_threshold=33554432 ${GORACE:-}"
export NODE_COMPILE_CACHE=$ROOT/.cache/node

log=$(mktemp)
trap 'rm -f "$log"' EXIT
status=0 reruns=

# noting_failures VARIABLES GO-TEST-ARG...: a failure does not stop the script, and is reported by finish.
noting_failures() {
	local prefix="  $1${TEST_TIER:+TEST_TIER=$TEST_TIER }${TEST_MYSQL:+TEST_MYSQL=$TEST_MYSQL }TEST_SEED=${TEST_SEED:-1} scripts/test.sh"
	go_test "${@:2}" | tee -i "$log" && return
	status=1
	reruns+=$'\n'$(awk -v prefix="$prefix" -f scripts/failed-tests.awk "$log")
}

finish() {
	[ $status != 0 ] || exit 0
	[[ $reruns = *test.sh* ]] || die "go test failed"
	die "tests failed. To rerun them:$reruns"
}

# SQLite and its libc are C translated to Go. They work on memory outside the Go heap,
# which the detector ignores, yet instrumenting them costs most of a database test's time.
# Do not add a package that uses sync.Map or atomic.Pointer, such as the driver
# modernc.org/sqlite: the linker may keep its uninstrumented copy of that generic code for
# the whole program, and the detector then reports false races.
uninstrumented=(-gcflags=modernc.org/{sqlite/lib,libc,memory}=-race=false -gcflags=modernc.org/sqlite=-d=checkptr=0)
race_test() { CGO_ENABLED=1 noting_failures "RACE=1 " -timeout 1h -race "${uninstrumented[@]}" -p "$(nproc)" "$@"; }

# With the flags of `make build`, whose packages are in the build cache. Tests often wait, so one more
# package runs than there are CPUs. More, or a higher priority for some, makes others miss deadlines.
plain_test() { CGO_ENABLED=0 noting_failures "" -timeout 30m -p $(($(nproc) + 1)) "$@"; }

run=plain_test
[ "${RACE:-}" != 1 ] || run=race_test
if [ $# -gt 0 ]; then
	$run "$@"
	finish
fi

# The upgrade tests need a build of an earlier release, so they are a shard of `make test-all`.
listed=$(CGO_ENABLED=0 go list -find -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' ./... | grep -v '/test/compat/upgrade$')
mapfile -t packages <<<"$listed"
# The slowest packages start first, so that none of them runs alone at the end, and those that
# mostly wait alternate with those that compute. go test ignores repeats.
first=(./internal/{templates/templatecenter,master,store,workspaces/cloud,sandboxes/cubelet/runsc} ./test/e2e
	./internal/sandboxes/{cubelet/oci,guest,cubelet,cubelet/images}
	./test/{e2b,runs} ./cmd/paddock ./test/{builds,control,rootfs,portable/...,egress,tenants} ./internal/{workspaces/workspacehttp,templates/rootfs})
say "testing ${#packages[@]} packages with TEST_SEED=${TEST_SEED:-1}, the slowest first"
$run "${first[@]}" "${packages[@]}"

if [ $run = plain_test ]; then
	# These are concurrent, and import little that must be compiled again.
	say "testing a few packages with the race detector; make test-all SHARD='race-*' tests all"
	race_test ./client ./internal/platform/{wake,lease,periodic,fail} ./internal/sandboxes/cubelet/diskbudget ./internal/workspaces/node/{journal,session}
fi
finish
