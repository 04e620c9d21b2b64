package kvm

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/machine"
	"github.com/paddock-dev/paddock/test/testkit"
)

const (
	// kvmStats has a directory named PID-FD for each virtual machine.
	kvmStats = "/sys/kernel/debug/kvm"

	// listResources prints the programs that run, and the virtual machines, links, mounts, cgroups,
	// loop devices and packet filter tables. The mount point /run/netns stays, as it does after `ip netns`.
	listResources = `for p in /proc/[0-9]*; do readlink $p/exe || true; done >/tmp/programs; sort /tmp/programs
		ls /sys/class/net; grep -v " /run/netns " /proc/mounts; find ` + kvmStats + ` /sys/fs/cgroup -type d; losetup -a; nft list tables`
)

// enableKVM gives /dev/kvm a group, as udev does.
func enableKVM(t *testing.T) {
	t.Helper()
	sh(t, `modprobe kvm_amd; chgrp 36 /dev/kvm; chmod 660 /dev/kvm
		mount -t debugfs debug /sys/kernel/debug`)
}

// kvmExits returns how often the virtual CPUs of a sandbox have left guest mode, by the kernel's count.
func kvmExits(t *testing.T, id string) (sum int) {
	t.Helper()
	machines, err := filepath.Glob(kvmStats + "/[0-9]*-*")
	must(t, err)
	for _, dir := range machines {
		pid, _, _ := strings.Cut(filepath.Base(dir), "-")
		if groups, err := os.ReadFile("/proc/" + pid + "/cgroup"); err == nil && strings.Contains(string(groups), id) {
			n, err := strconv.Atoi(run(t, "cat", dir+"/exits"))
			must(t, err)
			sum += n
		}
	}
	return sum
}

var (
	must             = testkit.Must
	paddock, sh, run = machine.Paddock, machine.Shell, machine.Run
)
