#!/usr/bin/env bash
# Writes generated code and generated documents.
. "$(dirname "$0")/lib.sh"
cd "$ROOT"
PATH=$TOOLS/node_modules/.bin:$PATH
buf lint
# The baseline accepts only additions to the control contract.
buf breaking --against proto/ora/baseline.binpb
buf build --path proto/ora --exclude-source-info -o proto/ora/baseline.binpb
rm -f {internal,control}/*pb/*.pb.go internal/*pb/*.connect.go
buf generate
UPDATE=1 go test -count=1 ./internal/fault ./control/controlpb ./internal/template ./internal/sandbox ./internal/platform/config >/dev/null
