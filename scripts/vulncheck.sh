#!/usr/bin/env bash
# Runs govulncheck on every shipped program, with its modules and the standard library.
# usage: vulncheck.sh [--warn-toolchain]
# With the flag, findings that only a newer Go can fix are printed but do not fail.
. "$(dirname "$0")/lib.sh"
warn=${1:-}
[[ -z $warn || $warn = --warn-toolchain ]] || die "usage: vulncheck.sh [--warn-toolchain]"
export CGO_ENABLED=0

# A Go module carries the reports, so no other server than the module proxy is needed.
db=$(go -C "$ROOT/tools" mod download -json golang.org/x/vulndb@latest | sed -n 's/^\t"Dir": "\(.*\)",*$/\1/p')/data/osv || true
[ -d "$db" ] || die "failed to download the vulnerability database"

# scan DIR PACKAGES reads the source: a stripped binary does not show which packages it has, and
# runsc does not show the version of gVisor.
scan() {
	local out level
	# The call graph takes over a minute, and matters only if a vulnerable package is imported.
	for level in package symbol; do
		out=$(govulncheck -C "$1" -db "file://$db" -scan $level "$2" 2>&1) && return
		[ $? = 3 ] || break # 3 means findings
		if [ "$warn" ] && ! grep -qP '^ +Module: (?!stdlib)' <<<"$out"; then
			say "warning: $2 imports vulnerable packages of $(go env GOVERSION):" "$(grep -oP '^Vulnerability #\d+: \K.*' <<<"$out" | xargs)"
			say "build releases with $(grep -oP 'Fixed in: .*@\Kgo.*' <<<"$out" | sort -V | tail -n 1) or newer; the go.mod files of Paddock, tools/runsc and tools/runsc/old/* each pin their Go"
			return
		fi
	done
	echo "$out"
	return 1
}

status=0
scan "$ROOT" ./cmd/... || status=1
gvisor_go scan "$ROOT/tools/runsc" tool || status=1
for name in "${OLD_RUNTIMES[@]}"; do old_go "$name" scan "$ROOT/tools/runsc/old/$name" gvisor.dev/gvisor/runsc || status=1; done
exit $status
