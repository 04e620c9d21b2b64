# Runs one operation of the volume content API inside a sandbox, with GNU or BusyBox tools.
# usage: OPERATION MOUNT PATH, with options in v_* variables. PATH is absolute and clean.
# volume_content.go explains the exit statuses 64 to 69 and parses the entries.
set -e
umask 022
operation=$1 root=$2 file=$2${3%/}
parent=${file%/*}
[ "$file" != "$root" ] || parent=$root

exists() { [ -e "$1" ] || [ -L "$1" ]; }

# confine PATH: fails if the part of PATH that exists leads out of the volume.
confine() {
	known=$1
	until exists "$known"; do known=${known%/*}; done
	real=$(realpath "$known" 2>/dev/null && echo .) || exit 64
	case ${real%??}/ in "$root"/*) ;; *) exit 68 ;; esac
}

# Prints the entry at $f under the name $name. It is text because find runs it too.
entry='stat -c "0x%f %s %u %g %X %Y %Z" "$f" && printf "\0%s\0" "$name" && { [ ! -L "$f" ] || readlink -n "$f"; } && printf "\0"'
show() { f=$file name=. && eval "$entry"; }

apply() {
	[ -z "$v_uid" ] || chown "$v_uid" "$1"
	[ -z "$v_gid" ] || chgrp "$v_gid" "$1"
	[ -z "$v_mode" ] || chmod "$v_mode" "$1"
}

make_parent() {
	[ -d "$parent" ] || [ "$v_force" = true ] || exit 69
	mkdir -p "$parent"
}

confine "$parent"
case $operation in mkdir | write) ;; *) exists "$file" || exit 64 ;; esac
case $operation in stat | remove) ;; *) confine "$file" ;; esac

case $operation in
stat) show ;;
remove) rm -rf "$file" ;;
update)
	apply "$file"
	show
	;;
read)
	[ -f "$file" ] || exit 66
	cat "$file"
	;;
list)
	[ -d "$file" ] || exit 67
	cd "$file"
	find . -mindepth 1 -maxdepth "$v_depth" -exec sh -c "for f; do name=\$f; $entry; done" sh {} +
	;;
mkdir)
	if exists "$file"; then [ -d "$file" ] && [ "$v_force" = true ] || exit 65; fi
	make_parent
	mkdir -p "$file"
	apply "$file"
	show
	;;
write)
	if exists "$file"; then
		[ -f "$file" ] || exit 66
		[ "$v_force" != false ] || exit 65
	fi
	make_parent
	end=paddock-upload-complete
	new=$(mktemp "$parent/.upload.XXXXXX")
	trap 'rm -f "$new"' EXIT
	cat >"$new"
	[ "$(tail -c ${#end} "$new")" = $end ]
	truncate -s $(($(stat -c %s "$new") - ${#end})) "$new"
	if exists "$file"; then
		chown "$(stat -Lc %u:%g "$file")" "$new"
		chmod "$(stat -Lc %a "$file")" "$new"
	else
		chmod 644 "$new"
	fi
	apply "$new"
	mv -f "$new" "$file"
	show
	;;
esac
