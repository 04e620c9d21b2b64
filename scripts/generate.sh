#!/usr/bin/env bash
# Writes generated code and generated documents.
. "$(dirname "$0")/lib.sh"
cd "$ROOT"
PATH=$TOOLS/node_modules/.bin:$PATH
buf lint
# The baseline takes in additions to the control contract, and nothing else.
buf breaking --against proto/ora/baseline.binpb
buf build --path proto/ora --exclude-source-info -o proto/ora/baseline.binpb
rm -f internal/*pb/*.pb.go internal/*pb/*.connect.go
buf generate
UPDATE=1 go test -count=1 ./internal/fault ./internal/controlpb ./internal/template ./internal/sandbox ./internal/platform/config >/dev/null
