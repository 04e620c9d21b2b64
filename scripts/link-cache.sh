#!/usr/bin/env bash
# A -toolexec program for `go test` that keeps linked test binaries in .cache/links. Go's
# build cache does not keep them, and linking them all takes minutes. The tests still run.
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
dir=${0%/*}/../.cache/links/$mode/${TOOLEXEC_IMPORTPATH//\//_}
kept=$dir/id${id//\//_}
cp "$kept" "$out" 2>/dev/null && exit

rm -f "$out"
"$@" || exit
# Each package keeps only its latest binary. Failing to keep it costs only time.
{ rm -f "$dir"/* && mkdir -p "$dir" && cp "$out" "$dir/new.$$" && mv "$dir/new.$$" "$kept"; } 2>/dev/null
exit 0
