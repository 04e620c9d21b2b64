# shellcheck shell=sh
# Gives the user $1, a name or a uid, the agent's uid $2. Whoever has that uid gets a free one.
set -e
case $1 in
*[!0-9]*) old=$(id -u "$1" 2>/dev/null) || exit 0 ;;
*) old=$1 ;;
esac
if [ "$old" = 0 ] || [ "$old" = "$2" ]; then exit 0; fi

move() {
	[ ! -f /etc/passwd ] || sed -i "s/^\([^:]*:[^:]*\):$1:/\1:$2:/" /etc/passwd
	find / \( -path /proc -o -path /sys -o -path /dev -o -path /.paddock \) -prune -o -user "$1" -exec chown -h "$2" {} +
}

if grep -qs "^[^:]*:[^:]*:$2:" /etc/passwd; then
	free=$(($2 + 1))
	while [ "$free" = "$old" ] || grep -q "^[^:]*:[^:]*:$free:" /etc/passwd; do free=$((free + 1)); done
	move "$2" "$free"
fi
move "$old" "$2"
