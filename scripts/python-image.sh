#!/usr/bin/env bash
# Makes the files that stand in for the harnesses' public base images in test/dockerharnesses, once, and prints their directory:
#   root.tar     a Debian 12 with Python, pip, pytest, and the terminal programs that terminal-bench needs
#   wheels.tar   a layer with /wheels, from which pip installs what the harnesses' own Dockerfiles ask for
. "$(dirname "$0")/lib.sh"
. "$ROOT/scripts/python.sh"
pins=$ROOT/test/dockerharnesses/pins/image-wheels.txt
out=$ROOT/.cache/python-image-$(cat "$0" "$pins" | sha256sum | cut -c1-12)
if ! [ -d "$out" ]; then
	mkdir -p "$ROOT/.cache"
	work=$(mktemp -d "$out.XXXXXX")
	trap 'rm -rf "$work"' EXIT
	mkdir "$work/out" "$work/etc"
	# As in Python's own images, pip may install into the system. Without sources, apt needs no network.
	# shellcheck disable=SC2016 # The hook gets the root as $1.
	root=$("$ROOT/scripts/image.sh" python3-pip,python3-venv,python3-pytest,python-is-python3,tmux,asciinema,make,procps \
		'rm "$1"/usr/lib/python3*/EXTERNALLY-MANAGED && : >"$1/etc/apt/sources.list"')
	ln "$root" "$work/out/root.tar"
	"$PYTHON" -m pip download --no-deps --only-binary :all: --python-version 3.11 --dest "$work/wheels" -r "$pins"
	printf '[global]\nno-index = true\nfind-links = /wheels\n' >"$work/etc/pip.conf"
	tar -cf "$work/out/wheels.tar" -C "$work" --owner=0 --group=0 wheels etc/pip.conf
	mv -T "$work/out" "$out"
fi >&2
echo "$out"
