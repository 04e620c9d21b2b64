#!/bin/bash
# Prepares a sandbox for Docker, and keeps dockerd running.
set -euo pipefail
[ "$EUID" = 0 ] || exec sudo --preserve-env "$0"
exec {lock}>/run/start-docker.lock
flock --nonblock "$lock" || { echo 'Docker is already running' >&2 && exit 1; }

# Saved files include /run, with the process IDs and sockets of the previous start.
rm -rf /run/docker /run/docker.{pid,sock} /run/containerd

supervise() {
	while true; do
		"$@" {lock}>&- || echo "$1 exited with status $?; restarting it" >&2
		sleep 1
	done
}

if [ -e /etc/docker-under-gvisor ]; then
	if ! [ -d /sys/fs/cgroup/devices ]; then
		mount -t tmpfs cgroup /sys/fs/cgroup
		for controller in cpu cpuacct cpuset devices job memory pids; do
			mount --mkdir -t cgroup -o "$controller" cgroup "/sys/fs/cgroup/$controller"
		done
	fi

	# Leaves published ports to docker-proxy. gVisor does not list all rules as they were given, so
	# dockerd may fail to delete the DNAT rule of a container that is gone.
	for chain in PREROUTING OUTPUT; do iptables --table nat --insert "$chain" --jump ACCEPT; done
else
	# dockerd would start containerd itself, but waits only 15 seconds, which is too short under emulation.
	printf 'version = 2\ndisabled_plugins = ["io.containerd.grpc.v1.cri"]\n' >/run/containerd.toml
	supervise containerd --config /run/containerd.toml &
	until [ -S /run/containerd/containerd.sock ]; do sleep 0.2; done
fi

# Docker assumes an MTU of 1500, which the sandbox's link may not have.
link=$(awk '$2 == "00000000" { print $1; exit }' /proc/net/route)
mtu=$(ip -oneline link show "$link" | sed 's/.* mtu \([0-9]*\).*/\1/')

supervise dockerd --mtu "$mtu" --default-network-opt "bridge=com.docker.network.driver.mtu=$mtu"
