# Node and the npm packages that setup provides. Sourced by programs.sh.

NODE_VERSION=26.10.0 NODE_MAJOR=${NODE_VERSION%%.*}

# provide_node puts Node and npm into .tools/node/bin. They are links to the machine's programs if those are new enough.
# Otherwise they come from conda-forge, and .tools/bin gets links to them, which hide the machine's from the scripts.
provide_node() {
	local dir=$TOOLS/node
	! is_new_node "$dir/bin/node" || ! has "$dir/bin/npm" || return 0
	rm -rf "$dir" "$TOOLS"/bin/{node,npm}
	hash -r
	if is_new_node node && has npm; then
		mkdir -p "$dir/bin"
		ln -s "$(command -v node)" "$(command -v npm)" "$dir/bin/"
	else
		from_conda node nodejs=$NODE_VERSION
		mkdir -p "$TOOLS/bin"
		ln -s ../node/bin/{node,npm} "$TOOLS/bin/"
		hash -r
	fi
}

# is_new_node PROGRAM
is_new_node() {
	local version
	version=$("$1" --version 2>/dev/null) && printf '%s\n' v$NODE_MAJOR "$version" | sort -CV
}

# modules DIR NAME: what its package-lock.json names, once for each lock.
modules() {
	local from=$ROOT/$1 to
	to=$(realpath -m "$TOOLS")/$2 # npm rejects the lock file if its prefix has a symbolic link
	cmp -s "$from/package-lock.json" "$to/installed" && return
	rm -rf "$to"
	mkdir -p "$to"
	cp "$from/package.json" "$from/package-lock.json" "$to/"
	quiet "modules $2" npm ci --prefix "$to" --no-audit --no-fund --ignore-scripts --include=dev
	# Without a network, npm 10 can fail and still exit with 0.
	npm ls --prefix "$to" --include=dev &>/dev/null || die "npm did not install the modules of $1: check that its registry is reachable"
	cp "$from/package-lock.json" "$to/installed"
}
