#!/bin/bash
# The first process of the emulated arm64 machine.
export PATH=/usr/sbin:/usr/bin HOME=/root
for pair in proc=/proc sysfs=/sys cgroup2=/sys/fs/cgroup devtmpfs=/dev tmpfs=/run; do /busybox mount -t "${pair%=*}" none "${pair#*=}"; done
ln -s /proc/self/fd /dev/fd
/busybox hostname arm64 # the default node ID; the kernel's "(none)" is not a valid one
modprobe loop
ip link set lo up
ulimit -n 1048576

# Emulation is slow.
export PADDOCK_START_TIMEOUT=10m PADDOCK_CREATE_TIMEOUT=12m PADDOCK_TRANSITION_TIMEOUT=10m PADDOCK_HOST_STALE_AFTER=5m PADDOCK_HEARTBEAT_INTERVAL=10s
export PADDOCK_WARM_MAX_PER_TEMPLATE=0 PADDOCK_NETWORK_POOL=0
# With one processor for goroutines, each system call of a lease's renewal would wait behind all of a build's workers.
GOMAXPROCS=20 paddock up &>/root/log &
server=$!
(
	set -eo pipefail
	until grep -q '^Next' /root/log; do kill -0 $server; sleep 2; done
	echo "the server runs after $SECONDS s"
	paddock tpl create-from-image --image oci:/root/image --alias base
	echo "base is imported after $SECONDS s"
	id=$(paddock sandbox create base)
	echo "the sandbox runs after $SECONDS s"
	paddock sandbox exec "$id" -- python3 -c 'import platform; print("command:", platform.machine(), 6 * 7)'
	paddock sandbox exec "$id" -- sh -c 'echo a file >/root/note; setsid -f sleep infinity </dev/null >/dev/null 2>&1'
	paddock sandbox pause "$id"
	paddock sandbox resume "$id"
	paddock sandbox exec "$id" -- sh -c 'pgrep -x sleep >/dev/null && echo "after the resume: $(cat /root/note), and a process"'
	paddock sandbox delete "$id"
) </dev/null 2>&1 | cat
status=${PIPESTATUS[0]}
[ "$status" = 0 ] || tail -n 60 /root/log
echo "exit status $status"
stty onlcr # returns when the console has sent all output
/busybox reboot -nf
