#!/usr/bin/env bash
# Downloads what the tasks of `bench/e2b -only job` need, once for each version of this file, and prints its directory:
#   debian.tar, python.tar   root file systems of Debian 13, which stand in for the images debian and python:slim
#   mirror/debian            Debian's whole index, and the packages that the tasks install
#   mirror/simple            a Python package index
#   projects                 the source archives of published Python projects, with their tests
. "$(dirname "$0")/lib.sh"
. "$ROOT/scripts/programs.sh"
# apt chooses python3-exceptiongroup for pytest only if Python is not installed yet, so the mirror would lack it.
packages=(curl gawk gcc git jq libc6-dev lua5.4 make nginx nodejs openssl passwd python3-dev python3-exceptiongroup python3-pytest redis-server rsync sqlite3 unzip xz-utils zip)
wheels=(
	pytest==8.4.1 iniconfig==2.1.0 packaging==25.0 pluggy==1.6.0 pygments==2.19.2 setuptools==80.9.0 flit-core==3.12.0 wheel==0.45.1
	numpy==2.2.6 pandas==2.2.3 python-dateutil==2.9.0.post0 pytz==2025.2 tzdata==2025.2 six==1.17.0 pyyaml==6.0.2 pillow==11.3.0
	flask==3.1.1 werkzeug==3.1.3 jinja2==3.1.6 markupsafe==3.0.2 itsdangerous==2.2.0 click==8.1.8 blinker==1.9.0
)
projects=(boltons==25.0.0 cachetools==5.5.2 click==8.1.8 idna==3.10 markupsafe==3.0.2 pyflakes==3.4.0 toolz==1.0.0 inflection==0.5.1)
out=$ROOT/.cache/job-$(sha256sum <"$0" | cut -c1-12)
if ! [ -d "$out" ]; then
	mkdir -p "$ROOT/.cache"
	work=$(mktemp -d "$out.XXXXXX")
	trap 'rm -rf "$work"' EXIT
	mkdir -p "$work/out/mirror"
	"$PYTHON" -m pip download --no-deps --only-binary :all: --python-version 3.13 --dest "$work/wheels" "${wheels[@]}"
	for wheel in "$work"/wheels/*; do
		name=$(basename "$wheel" | cut -d- -f1 | tr A-Z_ a-z-)
		install -D -m 644 -t "$work/out/mirror/simple/$name" "$wheel"
	done
	for project in "${projects[@]}"; do
		"$PYTHON" -m pip download --no-deps --no-binary "${project%==*}" --dest "$work/out/projects" "$project"
	done
	mirror=$("$ROOT/scripts/debian-mirror.sh" "${packages[@]}")
	ln -s "../../${mirror##*/}" "$work/out/mirror/debian"
	debian() {
		unshare --mount mmdebstrap --quiet --mode=root --variant=apt --keyring="$ROOT/internal/templates/starter/debian/keys" "${@:2}" \
			trixie "$work/out/$1" "deb ${DEBIAN_MIRROR:-http://deb.debian.org/debian} trixie main"
	}
	debian debian.tar
	debian python.tar --include=python3-pip,python3-venv
	mv -T "$work/out" "$out"
fi >&2
echo "$out"
