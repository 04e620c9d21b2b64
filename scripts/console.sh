#!/usr/bin/env bash
# Builds or checks the web console.
# usage: console.sh modules|build|types|check
#   modules: install its npm packages into .tools/web, as setup.sh does
#   build: into internal/frontends/console/dist/app, which the next `go build` embeds; CONSOLE=off leaves it out
#   types: generate the API types from api/*.yaml; check: types, Prettier, tsc and ESLint
. "$(dirname "$0")/lib.sh"
. "$ROOT/scripts/programs.sh"
cd "$ROOT/web"
app=$ROOT/internal/frontends/console/dist/app

# The modules stay outside the source tree, where Go's ./... would find Go files in them.
link_modules() {
	[ -f "$TOOLS/web/installed" ] && has node npm || return 1
	[ -e node_modules ] || ln -sfn ../.tools/web/node_modules node_modules
}

# when_changed NAME OUTPUT INPUT...: runs the npm script NAME, unless OUTPUT was made from these inputs.
when_changed() {
	local name=$1 output=$2 sum
	shift 2
	sum=$(find "$@" package.json package-lock.json -type f ! -path 'src/api/generated/*' -print0 | LC_ALL=C sort -z | xargs -0 sha256sum | sha256sum)
	[ -e "$output" ] && [ "$(cat ".tmp/$name.stamp" 2>/dev/null)" = "$sum" ] && return
	mkdir -p .tmp
	rm -f ".tmp/$name.stamp"
	quiet "console $name" npm run --silent "$name"
	echo "$sum" >".tmp/$name.stamp"
}

types() {
	link_modules || die "Node or the console's modules are missing: run scripts/setup.sh check"
	when_changed types src/api/generated/cloud.d.ts ../api/master.openapi.yaml ../api/workspace.openapi.yaml
}

case ${1:-} in
modules)
	is_new_node node && has npm || die "the web console needs Node $NODE_MAJOR or newer, and npm"
	modules web web
	;;
build)
	if [ "${CONSOLE:-}" != off ] && link_modules; then
		when_changed build "$app/index.html" src public build index.html vite.config.js tsconfig.json
	else
		rm -rf "$app" # an older build may not fit this server
		[ "${CONSOLE:-}" = off ] || say "building without the web console: its modules are not installed"
	fi
	;;
types) types ;;
check)
	types
	mapfile -t inputs < <(find . -mindepth 1 -maxdepth 1 ! -name .tmp ! -name node_modules)
	for script in formatted tsc lint; do
		when_changed $script . "${inputs[@]}" ../api
	done
	;;
*) die "usage: console.sh modules|build|types|check" ;;
esac
