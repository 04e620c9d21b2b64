#!/usr/bin/env bash
# Tests the web console in Chromium, against `paddock up` in a network namespace of its own.
# usage: test-ui.sh [AREA...]     run web/test/AREA.spec.js, or every spec; ONLY=pattern selects tests by name
#        test-ui.sh serve         keep a server running, which later runs use; it reads the console from disk
#        test-ui.sh restart       restart that server's `paddock up`, after bin/paddock has changed
#        test-ui.sh enter CMD...  run a command, such as paddock, against that server
. "$(dirname "$0")/lib.sh"
. "$ROOT/scripts/node.sh"
cd "$ROOT"
is_new_node node || die "the browser tests need Node $NODE_MAJOR or newer: run scripts/setup.sh ui"

# A server holds the lock for as long as it runs.
mkdir -p web/.tmp
lock=web/.tmp/server.lock state=web/.tmp/server.json
if ! flock -n "$lock" true; then
	[ "${1:-}" != serve ] || die "a test server is already running"
	await "the test server" 600 test -s "$state"
	enter=(nsenter --net="/proc/$(jq -r .pid "$state")/ns/net")
	[ "${1:-}" != enter ] || exec "${enter[@]}" env PADDOCK_DATA_DIR="$(jq -r .dataDir "$state")" "${@:2}"
	exec "${enter[@]}" node web/test/support/run.js attach "$@"
fi
[[ ${1:-} != restart && ${1:-} != enter ]] || die "no test server is running: start one with scripts/test-ui.sh serve"

isolate_tests "$@"
exec 8>"$lock"
flock 8
rm -f "$state"
TEST_ROOTFS=$(scripts/image.sh)
export TEST_ROOTFS
exec node web/test/support/run.js start "$@"
