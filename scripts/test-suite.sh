#!/usr/bin/env bash
# Runs tests of one suite of find-tests.awk, for shards.sh. --dry-run prints the commands.
# usage: test-suite.sh [--dry-run] SUITE DIRECTORY:[TEST]...
. "$(dirname "$0")/lib.sh"
dry=
if [ "${1:-}" = --dry-run ]; then
	dry=1
	shift
elif [ "${1:-}" != deploy ]; then # packaging needs the network
	isolate_tests "$@"
fi
[ $# -ge 2 ] || die "usage: test-suite.sh [--dry-run] SUITE DIRECTORY:[TEST]..."
suite=$1
shift
cd "$ROOT"
export CGO_ENABLED=0
mapfile -t packages < <(printf './%s\n' "${@%:*}" | uniq)
selected="^($(IFS='|' && echo "${*#*:}"))\$"

# step COMMAND...: a failure does not stop the later steps.
status=0
step() {
	if [ "$dry" ]; then type "$1" >/dev/null && echo "$*"; else "$@"; fi || status=1
}

# seeded GO-TEST-FLAG...: only test/load has the race detector, because its masters run in the test's process.
seeded() {
	local package plain=()
	export TEST_TIER=$suite GOGC=400
	for package in "${packages[@]}"; do
		if [ "$package" = ./test/load ]; then RACE=1 step scripts/test.sh "$package"; else plain+=("$package"); fi
	done
	[ ${#plain[@]} = 0 ] || step go_test "$@" -run "$selected" "${plain[@]}"
}

case $suite in
race) RACE=1 step scripts/test.sh "${packages[@]}" ;;
mysql) TEST_MYSQL=$TOOLS/mysql/bin step scripts/test.sh "${packages[@]}" -run "$selected" ;;
upgrade) TEST_TIER=slice step scripts/test.sh "${packages[@]}" ;;
slice) seeded -timeout 1h -p "$(nproc)" ;;
long) seeded -timeout 3h -p 1 -v ;;
real) TEST_REAL=1 TEST_TIER=long step go_test -timeout 2h -p 1 -v -run "$selected" "${packages[@]}" ;;
fuzz)
	for target; do
		say "$target"
		step go_test -timeout 1h -run '^$' -fuzz "^${target#*:}\$" -fuzztime 20000x "./${target%:*}"
	done
	;;
deploy)
	# Only the files that the tests use are built.
	case ${packages[*]}:$selected in
	*/dist:*Arm64*) ARCH=arm64 step scripts/package.sh tar image ;;
	*/dist:*) step scripts/package.sh ;;
	*/docker:*) step scripts/package.sh tar image ;;
	*) step scripts/package.sh deb rpm tar microvm image chart ;;
	esac
	[ $status != 0 ] || TEST_TIER=long step scripts/test-deploy.sh "${packages[@]}" -run "$selected"
	;;
*) die "unknown suite '$suite'" ;;
esac
exit $status
