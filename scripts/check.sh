#!/usr/bin/env bash
# What can be said of the code without running it.
. "$(dirname "$0")/lib.sh"
cd "$ROOT"
PATH=$TOOLS/node_modules/.bin:$PATH

formatted() {
	local out
	out=$(git ls-files '*.go' | grep -v '\.pb\.go$\|\.connect\.go$' | xargs gofumpt -l)
	[ -z "$out" ] || { echo "run gofumpt -w on: $out"; return 1; }
}
# Generating elsewhere also finds files whose .proto is gone.
generated() (
	out=$(mktemp -d)
	trap 'rm -rf "$out"' EXIT
	buf lint && buf generate -o "$out" || return 1
	for dir in internal/*pb; do
		diff -rq -x '*_test.go' -x testdata "$dir" "$out/$dir" || { echo "generated code is stale: run make generate"; return 1; }
	done
)
tidy() {
	for dir in . tools tools/runsc; do (cd $dir && go mod tidy -diff) || return 1; done
}
# vulnerable DATABASE: its exit code is 3 for findings. Those in the standard
# library are cured by the toolchain, not here.
vulnerable() {
	local out
	out=$(govulncheck -db "file://$1" ./... 2>&1) && return
	[ $? = 3 ] || { echo "$out"; return 1; }
	if echo "$out" | grep '^    Module: ' | grep -qv 'stdlib'; then echo "$out"; return 1; fi
}

quiet "format" formatted
quiet "vet" go vet ./...
quiet "generated code" generated
quiet "wire compatibility" buf breaking --against proto/ora/baseline.binpb
quiet "released surface" env CGO_ENABLED=0 go test -trimpath -count=1 ./test/compat
quiet "modules" tidy
quiet "golangci-lint" golangci-lint run ./...
quiet "staticcheck" staticcheck ./...
if db=$("$ROOT/scripts/vulndb.sh"); then
	quiet "govulncheck" vulnerable "$db"
else
	say "govulncheck left out: its database is out of reach"
fi
