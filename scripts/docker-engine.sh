#!/usr/bin/env bash
# Downloads what test/deploy/docker needs, once for each Dockerfile and lock file, and prints its directory:
#   engine.tar   a root file system of Debian 13 with Docker, Compose and Buildx
#   debian.tar   a minimal Debian 13, which stands in for the image debian:13-slim
#   mirror       the Debian packages that the Dockerfile installs
#   npm          a cache with the console's packages
. "$(dirname "$0")/lib.sh"
read -ra packages <<<"$(sed -n 's/.*--no-install-recommends \([^&\\]*\).*/\1/p' "$ROOT/Dockerfile" | xargs)"
out=$ROOT/.cache/docker-$(cat "$0" "$ROOT/web/package-lock.json" - <<<"${packages[*]}" | sha256sum | cut -c1-12)
if ! [ -d "$out" ]; then
	mkdir -p "$ROOT/.cache"
	work=$(mktemp -d "$out.XXXXXX")
	trap 'rm -rf "$work"' EXIT
	mkdir "$work/out"
	debian() {
		unshare --mount mmdebstrap --quiet --mode=root --variant=apt --keyring="$ROOT/internal/templates/starter/debian/keys" "${@:2}" \
			trixie "$work/out/$1" "deb ${DEBIAN_MIRROR:-http://deb.debian.org/debian} trixie main"
	}
	debian engine.tar --include=docker.io,docker-cli,docker-compose,docker-buildx,iptables,mount,tini
	debian debian.tar
	ln -s "$("$ROOT/scripts/debian-mirror.sh" "${packages[@]}" | xargs basename | sed 's|^|../|')" "$work/out/mirror"
	cp "$ROOT"/web/package{,-lock}.json "$work/"
	npm ci --prefix "$(realpath "$work")" --cache "$work/out/npm" --no-audit --no-fund --ignore-scripts --include=dev
	mv -T "$work/out" "$out"
fi >&2
echo "$out"
