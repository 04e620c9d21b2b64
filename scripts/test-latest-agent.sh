#!/usr/bin/env bash
# Runs the newest version of a known agent against the strict scripted server. It needs `make build`,
# `scripts/setup.sh test` and the npm registry.
# usage: test-latest-agent.sh NAME
. "$(dirname "$0")/lib.sh"
[ $# = 1 ] || die "usage: test-latest-agent.sh NAME"
TEST_AGENT_PACKAGES=$(mktemp -d)
trap 'rm -rf "$TEST_AGENT_PACKAGES"' EXIT
export TEST_AGENT_PACKAGES TEST_TIER=${TEST_TIER:-long}
CGO_ENABLED=0 go -C "$ROOT" run -trimpath -exec "env 'XDG_CACHE_HOME=$ROOT/.cache'" ./test/fetchagents -latest "$TEST_AGENT_PACKAGES" "$1"
"$ROOT/scripts/test.sh" ./test/runs -v -run "TestKnownAgentsWithStrictProviders/^$1-"
