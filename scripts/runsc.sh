#!/usr/bin/env bash
# Builds the pinned gVisor, with tools/runsc/_chunked.go, into the absolute path $1.
. "$(dirname "$0")/lib.sh"
module=gvisor.dev/gvisor
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work" || exit
cp "$ROOT"/tools/runsc/go.{mod,sum} .
export CGO_ENABLED=0 GOFLAGS=-mod=readonly
go mod download $module # verified against go.sum
cp -r --no-preserve=mode "$(go list -m -f '{{.Dir}}' $module)" gvisor
tmpfs=gvisor/pkg/sentry/fsimpl/tmpfs
cp "$ROOT/tools/runsc/_chunked.go" $tmpfs/chunked.go
sed -i '/tarWrite(/s/tarDefaultWriterCallbacks/chunkedSaver/' $tmpfs/tar.go
sed -i -E '/tarRead\(/s/([[:alnum:].]+), (\w+)\)/\1, chunked(\1, \2))/' $tmpfs/tmpfs.go
grep -q chunkedSaver $tmpfs/tar.go && grep -q 'chunked(' $tmpfs/tmpfs.go || die "gVisor's tmpfs has changed: adapt scripts/runsc.sh"
go mod edit -replace $module=./gvisor
go build -trimpath -ldflags '-s -w' -o "$1" $module/runsc
