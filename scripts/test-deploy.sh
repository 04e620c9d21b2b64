#!/usr/bin/env bash
# Tests the files in dist/, one package of test/deploy at a time, because each starts a machine.
# usage: test-deploy.sh PACKAGE... [GO-TEST-FLAG...]
. "$(dirname "$0")/lib.sh"
isolate_tests "$@"
export PADDOCK_DIST=${PADDOCK_DIST:-$ROOT/dist}
CGO_ENABLED=0 go test -trimpath -vet=off -v -p 1 -count=1 -timeout 2h "$@"
