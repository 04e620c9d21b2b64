# shellcheck shell=sh disable=SC2154
# Installs the feature in ./files, as root. The build writes its two users above this line.
set -e
cd "${0%/*}/files"

# account prints a field of a user's entry in /etc/passwd: name or home.
account() {
	[ -f /etc/passwd ] || return 0
	while IFS=: read -r name _ uid _ _ home _; do
		if [ "$name" = "$1" ] || [ "$uid" = "$1" ]; then
			if [ "$2" = name ]; then echo "$name"; else echo "$home"; fi
			return
		fi
	done </etc/passwd
}

limit=
if timeout=$(command -v timeout); then limit="$timeout 1200"; fi
chmod +x install.sh
remote_name=$(account "$remote" name) container_name=$(account "$container" name)

set -a
_REMOTE_USER=${remote_name:-$remote}
_REMOTE_USER_HOME=$(account "$remote" home)
_CONTAINER_USER=${container_name:-$container}
_CONTAINER_USER_HOME=$(account "$container" home)
# shellcheck source=/dev/null
. ./devcontainer-features.env
exec $limit /bin/sh -c ./install.sh
