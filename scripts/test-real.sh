#!/usr/bin/env bash
# Lets the known agents fix published projects, and runs the Python harnesses, everyday tools, and the tests with Gitea and llama.cpp.
# usage: test-real.sh [PATTERN | cache | recovery | harnesses[/NAME] | everyday[/NAME] | forge | llama]; PATTERN selects PROJECT-AGENT pairs, such as node-codex
. "$(dirname "$0")/lib.sh"
isolate_tests "$@"
only=${1:-}
export TEST_REAL=1 CGO_ENABLED=0
[[ $only = harnesses* || $only = everyday* || $only = forge || $only = llama || $only = recovery || $only = cache ]] || go_test -v -timeout 120m ./test/real -run "TestAgents/(${only:-.})"
[[ ${only:-cache} != cache ]] || go_test -v -timeout 60m ./test/runs -run TestCachedSetupEqualsCold
[[ ${only:-recovery} != recovery ]] || go_test -v -timeout 60m ./test/real -run TestRecovery
[[ ${only:-harnesses} != harnesses* ]] || go_test -v -timeout 60m ./test/harnesses -run "TestHarnesses${only#harnesses}"
[ "${only:-harnesses}" != harnesses ] || go_test -v -timeout 120m ./test/harnesses -skip TestHarnesses
[ "${only:-harnesses}" != harnesses ] || go_test -v ./test/gpu -run TestTrials
[[ ${only:-everyday} != everyday* ]] || go_test -v -timeout 120m ./test/everyday -run "Test(Everyday|MicroVM)Tools${only#everyday}"
[ "${only:-llama}" != llama ] || go_test -v -timeout 30m ./internal/workspaces/controller/gateway -run Llama
if [ "${only:-forge}" = forge ]; then
	mapfile -t packages < <(grep -rl --include='*_test.go' 'service\.NewGitea' ./test ./internal | xargs dirname | sort -u)
	go_test -v -timeout 30m "${packages[@]}" -run Gitea
fi
