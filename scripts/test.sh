#!/usr/bin/env bash
# Runs tests, which start their own servers. RACE=1 adds the race detector.
#   test.sh quick                         runs the end-to-end test of test/smoke and the unit tests, for `make test`
#   test.sh core                          runs the integration tests that a change must pass, for `make test-core`
#   test.sh integration                   runs the packages that have integration tests, for `make test-integration`
#   test.sh PACKAGE... [GO-TEST-FLAG...]  runs the unit and integration tests of these packages
. "$(dirname "$0")/lib.sh"
if [[ ! $* =~ ^(quick|core|integration)$ && " $*" != *" ."* && $* != *github.com/* ]]; then
	die "name packages such as ./internal/master, or one of the groups:"$'\n'"$(sed -n 's/^#   /  /p' "$0")"
fi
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
status=0 reruns= runner=go_test
# After Ctrl-C, go test reports what it has interrupted and exits normally, so the shell would go on to the next tests.
trap 'say "interrupted; a test that was running is shown as failed"; exit 130' INT

# reporting GO-TEST-ARG...: prints each package when it finishes, whereas go test keeps to the order of its arguments.
# It appends the time of each package and test to the file $times.
reporting() {
	local count
	count=$(printf '%s\n' "$@" | grep -c '^\./')
	bare_go_test -json "$@" | CGO_ENABLED=0 go run ./test/report -packages "$count" -times "$times"
}

# noting_failures VARIABLES GO-TEST-ARG...: a failure does not stop the script, and is reported by finish.
noting_failures() {
	local prefix="  $1${TEST_TIER:+TEST_TIER=$TEST_TIER }${TEST_MYSQL:+TEST_MYSQL=$TEST_MYSQL }TEST_SEED=${TEST_SEED:-1} scripts/test.sh"
	$runner "${@:2}" | tee -i "$log" && return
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

# select_packages TIER [FIRST...]: puts a tier's packages into the array $packages, beginning with the given ones.
select_packages() {
	local listed
	listed=$(scripts/test-packages.sh "$1")
	mapfile -t packages < <(printf '%s\n' "${@:2}" "$listed" | grep -Fxf <(echo "$listed") | awk '!seen[$0]++')
}

run=plain_test
[ "${RACE:-}" != 1 ] || run=race_test
if [[ ! $* =~ ^(quick|core|integration)$ ]]; then
	$run "$@"
	finish
fi

runner=reporting times=.cache/test-times/$1.txt
mkdir -p "${times%/*}"
: >"$times"
if [ "$1" = quick ]; then
	say "testing a template, a sandbox and an agent run from end to end"
	$run ./test/smoke
	select_packages unit
	say "running the unit tests of ${#packages[@]} packages with TEST_SEED=${TEST_SEED:-1}"
	$run -short "${packages[@]}"
	[ $status != 0 ] || say "all tests passed in $SECONDS s; make test-integration runs the slower ones"
	finish
fi

if [ "$1" = core ]; then
	# These may need only what `scripts/setup.sh core` installs.
	packages=(./internal/master ./test/combined ./internal/{sandboxes/cubelet,store,sandboxes/cubelet/runsc,sandboxes/guest} ./test/clients)
	say "testing ${#packages[@]} packages with TEST_SEED=${TEST_SEED:-1}; make test-integration tests the others"
	$run "${packages[@]}"
	finish
fi

# The slowest packages start first, so that none of them runs alone at the end, and those that
# mostly wait alternate with those that compute.
select_packages integration ./test/runs ./internal/{master,templates/templatecenter} ./test/{combined,portable/rules} ./internal/sandboxes/cubelet \
	./test/{scale,e2b,streams,e2e,starters} ./cmd/paddock ./internal/store ./test/{pythonsdk,builds,fromimage,replicas,portable,backups,egress,control} \
	./internal/{platform/blob,workspaces/node,sandboxes/cubelet/runsc,sandboxes/cubelet/oci,sandboxes/cubelet/images,sandboxes/guest} ./test/{tenants,paths,cluster,operations,setup}
say "testing ${#packages[@]} packages with TEST_SEED=${TEST_SEED:-1}, the slowest first"
$run "${packages[@]}"

if [ $run = plain_test ]; then
	# These are concurrent, and import little that must be compiled again.
	say "testing a few packages with the race detector; make test-all SHARD=race tests the others"
	times=/dev/null race_test ./client ./internal/platform/{wake,lease,periodic,fail} ./internal/sandboxes/cubelet/diskbudget ./internal/workspaces/node/{journal,session}
fi
finish
