#!/usr/bin/env bash
# Downloads the projects of test/real and their dependencies, once for each set of pins, and
# prints their directory. It has the sources by project, and the packages in mirror/.
. "$(dirname "$0")/lib.sh"
. "$ROOT/scripts/programs.sh"
pins=$ROOT/test/real/pins
out=$ROOT/.cache/real-$(cat "$0" "$pins"/* | sha256sum | cut -c1-12)
if ! [ -d "$out" ]; then
	mkdir -p "$ROOT/.cache"
	work=$(mktemp -d "$out.XXXXXX")
	trap 'rm -rf "$work"' EXIT
	cd "$work"
	mkdir -p out/{node,python,postgres,mirror}

	tar -xf "$(npm pack --silent light-my-request@6.6.0)" -C out/node --strip-components=1
	cp "$pins/node.json" out/node/package-lock.json # its tests fail with set-cookie-parser 2.7.3
	cp out/node/package{,-lock}.json .
	npm ci --cache cache --include=dev --ignore-scripts --no-audit --no-fund
	npm ls --include=dev >/dev/null # see modules in programs.sh
	mv cache/_cacache/content-v2/sha512 out/mirror/npm # the tarballs, named by their digests

	"$PYTHON" -m pip download --no-deps --no-binary flask flask==3.1.2
	tar -xf flask-*.tar.gz -C out/python --strip-components=1
	cp "$pins/python.txt" out/python/requirements.txt
	# For the Python of the starter template.
	"$PYTHON" -m pip download --no-deps --only-binary :all: --python-version 3.13 --dest out/mirror/wheels -r "$pins/python.txt" -r "$pins/typing.txt"

	"$PYTHON" -m pip download --no-deps --no-binary pgspecial pgspecial==2.2.1
	tar -xf pgspecial-*.tar.gz -C out/postgres --strip-components=1
	cp "$pins/postgres.txt" out/postgres/requirements.txt
	"$PYTHON" -m pip download --no-deps --only-binary :all: --python-version 3.13 --dest out/mirror/wheels -r "$pins/postgres.txt"

	# The pinned Go would download itself into this new cache, and so into the mirror.
	export GOMODCACHE=$work/modules GOFLAGS=-modcacherw
	machine_go go mod download github.com/spf13/cobra@v1.10.2
	cp -r modules/github.com/spf13/cobra@v1.10.2 out/go
	chmod -R u+w out/go
	machine_go go -C out/go mod download
	mv modules/cache/download out/mirror/go # it has the layout of a module proxy

	cp -al "$("$ROOT/scripts/debian-mirror.sh" golang-go locales postgresql)" out/mirror/debian
	mv -T out "$out"
fi >&2
echo "$out"
