#!/usr/bin/env bash
# Divides the Go packages that have tests between `make test` and `make test-integration`.
#   test-packages.sh unit         lists those that have tests which run with -short
#   test-packages.sh integration  lists those that may have other tests, because their tests import test/tier
#   test-packages.sh check        fails if there is a test file that the targets would not run in full
# `make test` also runs test/smoke. The tests of test/compat/upgrade need an earlier release, so they are a shard.
# So are those of test/dockerdiff and test/dockerharnesses, which need Docker.
. "$(dirname "$0")/lib.sh"
cd "$ROOT"
export CGO_ENABLED=0 LC_ALL=C

test_files() { find . \( -name '.?*' -o -name testdata -o -name node_modules \) -prune -o -name '*_test.go' -print; }

# files_with PATTERN prints the test files that have a matching line.
files_with() { test_files | xargs grep -lE "$1" || true; }

# packages [DEPENDENCY] prints the directory of each package with tests, or of those whose tests depend on that package.
packages() {
	local module
	module=$(go list -m)
	go list -e -test -f '{{.ImportPath}} {{join .Deps " "}} ' ./... |
		awk -v module="$module" -v needed="${1:+ $module/$1 }" '
			$1 ~ /\.test$/ && (needed == "" || index($0, needed)) { print "." substr($1, length(module) + 1, length($1) - length(module) - 5) }'
}

# problems prints a line for each such test file.
problems() {
	local compiled
	files_with '^[^"/]*\btesting\.Short\(' | sed 's|$| calls testing.Short, so no target may run all of its tests: call tier.Integration instead|'
	compiled=$(go list -e -find -f '{{range .TestGoFiles}}{{$.Dir}}/{{.}} {{end}}{{range .XTestGoFiles}}{{$.Dir}}/{{.}} {{end}}' ./... | tr ' ' '\n')
	# Only the race detector's files may have a build constraint, because the shard race compiles them.
	comm -23 <(test_files | sort) <({ echo "${compiled//"$ROOT"/.}" && files_with '^//go:build race$'; } | sort) |
		sed 's|$| is compiled by no target: remove its build constraint, or move it into the main module|'
}

case $* in
unit) packages | grep -Fxvf <(files_with '^\s*tier\.IntegrationPackage\(\)$' | sed 's|/[^/]*$||') ;;
integration) packages test/tier | grep -Fxv -e ./test/smoke -e ./test/compat/upgrade -e ./test/dockerdiff -e ./test/dockerharnesses ;;
check)
	found=$(problems)
	[ -z "$found" ] || die "some tests would never run:"$'\n'"$found"
	;;
*) die "usage: test-packages.sh unit | integration | check" ;;
esac
