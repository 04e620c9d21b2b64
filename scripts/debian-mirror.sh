#!/usr/bin/env bash
# Makes a partial Debian mirror with the packages of the starter templates, once for each
# list of packages, and prints its path. Tests serve it on loopback.
# usage: debian-mirror.sh [PACKAGE...]; with packages, it has those and their dependencies instead
#        debian-mirror.sh kernels; the code interpreter with all its languages, and a package index in simple/
#        debian-mirror.sh compilers; base with its compilers
#        debian-mirror.sh desktop; the desktop starter, which is otherwise left out for its size
. "$(dirname "$0")/lib.sh"
. "$ROOT/scripts/python.sh"
starter=$ROOT/internal/templates/starter
key=$(cat "$starter/starter.go" "$starter/debian/index.go" "$starter"/debian/keys/* | sha256sum | cut -c1-12)
[[ $* != @(kernels|compilers|desktop) ]] || key+=-$(sha256sum <"$starter/$1.go" | cut -c1-12)
mirror=$ROOT/.cache/debian-$key$(IFS=-; echo "${*:+-$*}")
if ! [ -d "$mirror" ]; then
	mkdir -p "$ROOT/.cache"
	work=$(mktemp -d "$mirror.XXXXXX")
	trap 'rm -rf "$work"' EXIT
	suite=$(sed -n 's/^const Suite = "\(.*\)"/\1/p' "$starter/debian/release.go")
	dists=$work/mirror/dists/$suite arch=$(dpkg --print-architecture)
	mkdir -p "$work/lists/partial" "$dists/main/binary-$arch"
	cat "$starter"/debian/keys/*.gpg >"$work/keys.gpg"
	echo "deb [arch=$arch signed-by=$work/keys.gpg] ${DEBIAN_MIRROR:-http://deb.debian.org/debian} $suite main" >"$work/sources.list"
	cat >"$work/apt.conf" <<-EOF
		Dir::Etc::SourceList "$work/sources.list";
		Dir::Etc::SourceParts "/dev/null";
		Dir::State::Lists "$work/lists";
		Dir::State::Status "/dev/null";
		Dir::Cache "$work";
		APT::Sandbox::User "root";
		APT::Update::Error-Mode "any";
		Acquire::Languages "none";
		Acquire::IndexTargets::deb::Packages::KeepCompressedAs "xz";
	EOF
	export APT_CONFIG=$work/apt.conf
	apt-get update -q -o Acquire::GzipIndexes=true >&2
	cp "$work"/lists/*_InRelease "$dists/InRelease"
	cp "$work"/lists/*_Packages.xz "$dists/main/binary-$arch/Packages.xz"
	if [[ $# = 0 || $* = @(kernels|compilers|desktop) ]]; then
		CGO_ENABLED=0 go -C "$ROOT" run -trimpath ./test/starters/listdebs "$@" "$work/mirror"
	else
		apt-get install --simulate --no-remove --no-install-recommends "$@" | awk '/^Inst /{print $2}' | xargs apt-cache --no-all-versions show |
			awk '/^Package:/{name = $2} /^Version:/{version = $2} /^Filename:/{print name, version, $2}'
	fi >"$work/packages"
	cut -d' ' -f1,2 --output-delimiter== "$work/packages" | env -C "$work" xargs apt-get download -q >&2
	while read -r name _ path; do
		mkdir -p "$work/mirror/${path%/*}"
		mv "$work/${name}_"*.deb "$work/mirror/$path"
	done <"$work/packages"
	[ "$*" != kernels ] || sed -n 's/.*Project: "\([^"]*\)", Version: "\([^"]*\)".*/\1 \2/p' "$starter/kernels.go" | while read -r name version; do
		"$PYTHON" -m pip download --no-deps --only-binary :all: --dest "$work/mirror/simple/$name" "$name==$version" >&2
	done
	mv -T "$work/mirror" "$mirror"
fi
echo "$mirror"
