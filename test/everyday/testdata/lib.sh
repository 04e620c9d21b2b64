cd /tmp
trap 'echo "failed: $BASH_COMMAND"' ERR

# prints PATTERN COMMAND...: the output matches, whatever the status.
prints() {
	local output
	output=$("${@:2}" 2>&1 || true)
	[[ $output =~ $1 ]] || { echo "${*:2}: want $1, got $output"; return 1; }
}

eventually() {
	local end=$((SECONDS + 120))
	until "$@" >/dev/null 2>&1; do
		[ $SECONDS -lt $end ] || { echo "timed out: $*"; "$@"; return; }
		sleep 0.5
	done
}

as() { runuser -u "$1" -- "${@:2}"; }

gvisor() { [ "$DRIVER" = runsc ]; }
