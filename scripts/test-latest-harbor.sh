#!/usr/bin/env bash
# Tests the backend for Harbor with the newest Harbor that pip can install. It needs `make build`,
# `scripts/setup.sh harnesses` and PyPI. To test another version, install it into a virtual environment, and name that.
# usage: test-latest-harbor.sh [VENV]
. "$(dirname "$0")/lib.sh"
[ $# -le 1 ] || die "usage: test-latest-harbor.sh [VENV]"
if [ $# = 1 ]; then
	TEST_HARBOR_VENV=$(realpath "$1")
else
	TEST_HARBOR_VENV=$(mktemp -d)
	trap 'rm -rf "$TEST_HARBOR_VENV"' EXIT
	"$TOOLS/harnesses/python/bin/python" -m venv "$TEST_HARBOR_VENV"
	quiet "Harbor" "$TEST_HARBOR_VENV/bin/python" -m pip install --no-compile "$ROOT/sdk/python[harbor]"
fi
say "testing Harbor $("$TEST_HARBOR_VENV/bin/harbor" --version)"
export TEST_HARBOR_VENV TEST_REAL=1
"$ROOT/scripts/test.sh" ./test/harnesses -v -timeout 80m -run 'TestHarborTrials|TestBackends/harbor-limits/(types|access)'
