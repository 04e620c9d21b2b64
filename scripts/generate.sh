#!/usr/bin/env bash
# Writes generated code and generated documents.
. "$(dirname "$0")/lib.sh"
. "$ROOT/scripts/programs.sh"
cd "$ROOT"
PATH=$TOOLS/node_modules/.bin:$PATH
buf lint
# The baseline accepts only additions to the control contract.
buf breaking --against proto/ora/baseline.binpb
buf build --path proto/ora --exclude-source-info -o proto/ora/baseline.binpb
rm -f {internal/*,control}/*pb/*.pb.go internal/*/*pb/*.connect.go
buf generate
# These tests compare a generated document with the code, or rewrite it. They leave the golden
# files of other tests alone.
UPDATE=1 CGO_ENABLED=0 quiet "documents" go test -trimpath -vet=off -count=1 -run 'Document|Diagram|^Test(Descriptors|Reference|MetricsDoc)$' \
	./internal/{fault,platform/config,master,templates/{template,templatecenter},sandboxes/{sandbox,scheduler,cubelet},workspaces/{workspace,workspacehttp}} \
	./control/controlpb ./cmd/paddock ./test/compat
# After the OpenAPI documents, which it reads. The site generator's packages include PyYAML.
PATH=$TOOLS/python-checks/bin:$PATH PYTHONPATH=$TOOLS/docs quiet "Python SDK" "$PYTHON" sdk/python/tools/generate.py
