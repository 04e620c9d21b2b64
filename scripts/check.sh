#!/usr/bin/env bash
# Static checks: formatting, generated code, compatibility, linters, vulnerabilities.
. "$(dirname "$0")/lib.sh"
. "$ROOT/scripts/programs.sh"
cd "$ROOT"
PATH=$TOOLS/node_modules/.bin:$PATH
# As in `make build`, so that the linters find its packages in the build cache.
export CGO_ENABLED=0

formatted() {
	local out
	out=$(git ls-files '*.go' | grep -v '\.pb\.go$\|\.connect\.go$' | xargs gofumpt -l)
	[ -z "$out" ] || { echo "run gofumpt -w on: $out"; return 1; }
}
# Generating into a temporary directory also finds files whose .proto is gone.
generated() (
	out=$(mktemp -d)
	trap 'rm -rf "$out"' EXIT
	buf lint && buf generate -o "$out" || return 1
	for dir in internal/*/*pb control/*pb; do
		diff -rq -x '*_test.go' -x testdata -x doc.go "$dir" "$out/$dir" || { echo "generated code is stale: run make generate"; return 1; }
	done
)
tidy() {
	for dir in . tools tools/nfpm tools/runsc/old/*; do (cd $dir && go mod tidy -diff) || return 1; done
	gvisor_go go -C tools/runsc mod tidy -diff
}
interpreter() (
	cd internal/templates/starter/files/interpreter
	PATH=$TOOLS/python-checks/bin:$PATH
	ruff check --no-cache && ruff format --no-cache --diff && mypy --cache-dir "$ROOT/.cache/mypy"
)
interpreter_kernel() (
	PATH=$TOOLS/web/node_modules/.bin:$PATH
	dir=internal/templates/starter/files/interpreter
	tsc -p $dir && eslint --config web/eslint.config.js $dir
)
python_tests() (
	PATH=$TOOLS/python-checks/bin:$PATH
	ruff check --no-cache test && ruff format --no-cache --diff test || exit
	others=(--no-cache --config test/ruff.toml bench/docker bench/e2b internal/templates/starter/files/desktop)
	ruff check "${others[@]}" && ruff format --diff "${others[@]}"
)
manual() (
	PATH=$TOOLS/python-checks/bin:$PATH
	ruff check --no-cache --config test/ruff.toml tools/docs && ruff format --no-cache --config test/ruff.toml --diff tools/docs && scripts/docs.sh
)
examples() (
	PATH=$TOOLS/python-checks/bin:$TOOLS/web/node_modules/.bin:$PATH
	ruff check --no-cache examples && ruff format --no-cache --diff examples/{python,openapi,sdk} &&
		PYTHONPATH=$TOOLS/e2b-python mypy --strict --cache-dir "$ROOT/.cache/mypy" examples/python &&
		MYPYPATH=sdk/python/src PYTHONPATH=$TOOLS/sdk-python mypy --strict --cache-dir "$ROOT/.cache/mypy-sdk" examples/sdk &&
		prettier --check --config web/.prettierrc.json examples/*/main.js && eslint --config web/eslint.config.js examples/{javascript,playwright}
)
python_sdk() (
	cd sdk/python
	PATH=$TOOLS/python-checks/bin:$PATH
	PYTHONPATH=$TOOLS/docs "$PYTHON" tools/generate.py --check && ruff check --no-cache && ruff format --no-cache --diff &&
		PYTHONPATH=$TOOLS/sdk-python mypy --cache-dir "$ROOT/.cache/mypy-sdk"
)
generated_client() (
	out=$(mktemp -d)
	trap 'rm -rf "$out"' EXIT
	export PYTHONPATH=$TOOLS/openapi-python
	cp examples/openapi/main.py "$out" && cd "$out" && PATH=$TOOLS/python/bin:/usr/bin:/bin "$ROOT/examples/openapi/generate.sh" &&
		"$TOOLS/python-checks/bin/mypy" --strict --follow-imports silent main.py
)

quiet "format" formatted
quiet "test targets" scripts/test-packages.sh check
quiet "shards" scripts/shards.sh check
quiet "Python" interpreter
quiet "Python tests" python_tests
quiet "Python SDK" python_sdk
quiet "manual" manual
quiet "workflows" actionlint .github/workflows/*.yml examples/ci/{github,gitea}.yml
quiet "generated code" generated
quiet "wire compatibility" buf breaking --against proto/ora/baseline.binpb
quiet "released surface" go test -vet=off -toolexec "'$ROOT/scripts/link-cache.sh'" -count=1 ./test/compat
quiet "modules" tidy
quiet "gVisor's saved structs" scripts/runsc-checks.sh structs
"$ROOT/scripts/console.sh" check
quiet "JavaScript kernel" interpreter_kernel
quiet "examples" examples
quiet "generated Python client" generated_client
quiet "golangci-lint" golangci-lint run ./... # includes vet and staticcheck
"$ROOT/scripts/vulncheck.sh" --warn-toolchain
