#!/usr/bin/env bash
# Downloads known agents, once for each set of pins, and prints the XDG_CACHE_HOME
# with which `paddock agent add` finds them.
# usage: agents.sh [NAME]; the default is all
. "$(dirname "$0")/lib.sh"
cache=$ROOT/.cache
stamp=$cache/paddock/npm/pins-$(cat "$ROOT"/internal/workspaces/agentpkg/source/pins.go "$ROOT"/test/fetchagents/main.go | sha256sum | cut -c1-12)
if ! [ -e "$stamp" ] && ! [ -e "$stamp${1:-}" ]; then
	# Go's build cache also follows XDG_CACHE_HOME, so only the program gets it.
	CGO_ENABLED=0 go -C "$ROOT" run -trimpath -exec "env 'XDG_CACHE_HOME=$cache'" ./test/fetchagents "$@" >&2
	touch "$stamp${1:-}"
fi
echo "$cache"
