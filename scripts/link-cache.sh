#!/usr/bin/env bash
# A -toolexec program for `go test` that keeps linked test binaries in LINK_CACHE, by default
# paddock-links in Go's build cache. Go does not keep them, and linking them all takes minutes.
# The tests still run.
# usage: link-cache.sh TOOL ARG...
[[ $1 = */link && ${TOOLEXEC_IMPORTPATH:-} = *.test ]] || exec "$@"

# The build ID starts with a hash of everything that the link depends on.
out='' id='' mode=plain previous=''
for arg; do
	[ "$previous" != -o ] || out=$arg
	case $arg in
	-buildid=*) id=${arg#*=} ;;
	-race) mode=race ;;
	esac
	previous=$arg
done
[[ $out && $id ]] || exec "$@"
dir=${LINK_CACHE:-$GOCACHE/paddock-links}/$mode/${TOOLEXEC_IMPORTPATH//\//_}
kept=$dir/id${id//\//_}
share() { ln "$@" || cp "$@"; } 2>/dev/null
share "$kept" "$out" && exit

rm -f "$out"
"$@" || exit
# Each package keeps only its latest binary. Failing to keep it costs only time.
{ rm -f "$dir"/* && mkdir -p "$dir" && share "$out" "$dir/new.$$" && mv "$dir/new.$$" "$kept"; } 2>/dev/null
exit 0
