#!/usr/bin/env bash
# Prints the version of this checkout: VERSION if it is set, else 0.0.0-TIME.gCOMMIT.
# That form needs no tag and no history, is valid for dpkg, rpm, Helm and image
# tags, and sorts by the time of the commit, below every X.Y.Z release.
. "$(dirname "$0")/lib.sh"
if [ -n "${VERSION:-}" ]; then
	echo "$VERSION"
elif commit=$(TZ=UTC git -C "$ROOT" log -1 --no-show-signature --abbrev=7 --date=format-local:%Y%m%d%H%M%S --format=%cd.g%h 2>/dev/null); then
	git -C "$ROOT" diff --quiet HEAD || commit=${commit/./.modified.}
	echo "0.0.0-$commit"
else
	echo 0.0.0-0.unknown
fi
