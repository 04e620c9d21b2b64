# Serves the sandbox's display over VNC on standard input and output. The argument is -viewonly or missing.
for program in x11vnc socat xdpyinfo; do
	command -v $program >/dev/null || { echo "$program is not installed" >&2 && exit 1; }
done
export DISPLAY="${DISPLAY:-:0}"
xdpyinfo >/dev/null 2>&1 || { echo "no X server accepts connections on display $DISPLAY" >&2 && exit 1; }

# E2B's SDKs take any process named x11vnc for their own stream, so this one starts under another name.
# The starter has a wrapper before /usr/bin, which would restore the name.
exec 9<"$(PATH=/usr/bin:$PATH && command -v x11vnc)"
# x11vnc needs a socket. Shared memory would fail if another user runs the X server.
# Nothing hangs this command up in a clone, so it ends after a silent minute. A viewer replies to each ping.
socat -b 65536 -t 10 -T 60 STDIO "EXEC:/proc/self/fd/9 -norc -inetd -quiet -nopw -noipv6 -noshm -nosel -noremote -nowf -noscr -xkb -wait 50 -ping 10${1:+ $1}"
# A viewer can leave while a modifier is down, which would change all later input.
[ "$1" ] || xdotool keyup Control_L Control_R Shift_L Shift_R Alt_L Alt_R Super_L Super_R 2>/dev/null
# x11vnc can deadlock on the SIGTERM from socat.
kill -KILL -$$
