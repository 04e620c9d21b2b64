#!/usr/bin/env bash
# Makes a task in the style of SWE-bench from two releases of More Itertools, once, and prints its directory:
#   root.tar     a Debian 13 with Python and pytest, and the older release as a Git repository in /testbed
#   tests.diff   the tests that the newer release has added
#   right.diff   the newer release's code; the other *.diff files are wrong in the way that their names say
#   before.txt   the tests that pass with only tests.diff; after.txt has those that pass with right.diff too
. "$(dirname "$0")/lib.sh"
. "$ROOT/scripts/programs.sh"
older=10.7.0 newer=10.8.0
out=$ROOT/.cache/testbed-$(sha256sum <"$0" | cut -c1-12)

# in_testbed COMMAND...: runs a command in the image's repository.
in_testbed() { chroot "$work/root" env -i -C /testbed PATH=/usr/bin HOME=/root "$@"; }

# save_patch NAME: saves the repository's changes, and undoes them.
save_patch() {
	in_testbed git diff >"$work/out/$1.diff"
	in_testbed git checkout --quiet .
}

# take_newer PATH: replaces a file or directory with that of the newer release.
take_newer() { cp -rT "$work/more_itertools-$newer/$1" "$work/root/testbed/$1"; }

# passing_tests prints the sorted names of the tests that pass. Failures are expected, so pytest's status is ignored.
# Tests that depend on the clock or on chance are left out, so that they decide no verdict.
passing_tests() {
	{ in_testbed python3 -B -m pytest -p no:cacheprovider -rp --tb=no -k 'not (TimeLimited or Sample)' tests/test_more.py || true; } |
		sed -n 's/^PASSED //p' | LC_ALL=C sort
}

if ! [ -d "$out" ]; then
	mkdir -p "$ROOT/.cache"
	work=$(mktemp -d "$out.XXXXXX")
	trap 'rm -rf "$work"' EXIT
	mkdir "$work/out"
	for version in $older $newer; do
		"$PYTHON" -m pip download --no-deps --no-binary more-itertools --dest "$work" "more-itertools==$version"
		tar -xf "$work/more_itertools-$version.tar.gz" -C "$work" --no-same-owner
	done
	unshare --mount mmdebstrap --quiet --mode=root --variant=apt --keyring="$ROOT/internal/templates/starter/debian/keys" \
		--include=python3,python3-pytest,git,patch,passwd,procps,tini --dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-exclude=/usr/share/locale/*' \
		trixie "$work/root" "deb ${DEBIAN_MIRROR:-http://deb.debian.org/debian} trixie main"
	mv "$work/more_itertools-$older" "$work/root/testbed"
	chroot "$work/root" useradd --create-home --shell /bin/bash --uid 10001 openhands
	in_testbed git init --quiet --initial-branch main
	in_testbed git add .
	in_testbed git -c user.name=Paddock -c user.email=paddock@example.com commit --quiet --message "More Itertools $older"
	tar -cf "$work/out/root.tar" -C "$work/root" --numeric-owner --exclude='./dev/*' .

	package=$work/root/testbed/more_itertools
	take_newer tests/test_more.py
	passing_tests >"$work/out/before.txt"
	take_newer more_itertools
	passing_tests >"$work/out/after.txt"
	in_testbed git checkout --quiet more_itertools
	save_patch tests
	take_newer more_itertools
	save_patch right
	take_newer README.rst
	save_patch unrelated
	take_newer more_itertools
	echo 'first = last' >>"$package/__init__.py"
	save_patch regression
	echo 'def unfinished(' >>"$package/more.py"
	save_patch syntax-error
	echo 'import time; time.sleep(3600)' >>"$package/__init__.py"
	save_patch endless
	sed 's|more_itertools/more\.py|more_itertools/absent.py|g' "$work/out/syntax-error.diff" >"$work/out/inapplicable.diff"
	mv -T "$work/out" "$out"
fi >&2
echo "$out"
