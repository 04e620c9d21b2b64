#!/usr/bin/env bash
# Runs the tests that call Slice, Long, Size or Sample of test/tier, then fuzzes
# the decoders. Only test/load has the race detector. TEST_SEED sets the first seed.
# usage: test-long.sh slice|long
. "$(dirname "$0")/lib.sh"
isolate_tests "$@"
case ${1:-} in
slice) calls='Slice|Size|Sample' inputs=2000 limit=60m ;;
long) calls='Slice|Size|Sample|Long' inputs=20000 limit=3h ;;
*) die "usage: test-long.sh slice|long" ;;
esac
export TEST_TIER=$1 CGO_ENABLED=0 GOGC=400

# Prints "DIRECTORY TEST" for each test function that makes one of the calls.
find_tests() {
	grep -rlE --include='*_test.go' --exclude-dir='.?*' "tier\.($calls)\(" . | xargs awk -v call="tier[.]($calls)[(]" '
		/^func / { name = $2; sub(/\(.*/, "", name) }
		$0 ~ call && $1 != "//" {
			if (name !~ /^Test/) { print FILENAME ":" FNR ": move this call into the Test function" >"/dev/stderr"; exit 1 }
			dir = FILENAME; sub(/\/[^\/]*$/, "", dir); print dir, name
		}' | sort -u
}
tests=$(find_tests)
# The slowest packages start first, so that none of them runs alone at the end. go test ignores repeats.
mapfile -t packages < <(printf '%s\n' ./test/{runs,tutorial,e2e,builds} ./internal/sandboxes/cubelet{/microvm,} && cut -d' ' -f1 <<<"$tests" | grep -vx ./test/load)
go_test -timeout $limit -p $(($(nproc) + 1)) -run "^($(cut -d' ' -f2 <<<"$tests" | paste -sd'|'))\$" "${packages[@]}"
# This soak runs several masters in the test's own process.
CGO_ENABLED=1 scripts/test.sh ./test/load

# go test fuzzes one target at a time.
for target in FuzzJSON FuzzProto FuzzProtoJSON; do
	quiet "$target" go test -trimpath -vet=off -run '^$' -fuzz "^$target\$" -fuzztime "${inputs}x" ./internal/platform/decode
done
# Each fuzzed package is compiled again. The slice leaves these out; `make test` runs their seeds.
if [ "$1" = long ]; then
	for target in netpolicy:FuzzParseInject netpolicy:FuzzPathLimit cubelet/{egressproxy:FuzzGreeting,network:FuzzLoggedPacket,trust:FuzzKeystore}; do
		quiet "${target#*:}" go test -trimpath -vet=off -run '^$' -fuzz "^${target#*:}\$" -fuzztime "${inputs}x" "./internal/sandboxes/${target%:*}"
	done
	quiet FuzzAdd go test -trimpath -vet=off -run '^$' -fuzz '^FuzzAdd$' -fuzztime "${inputs}x" ./internal/workspaces/gitpack
fi
