package kvm

import (
	"errors"
	"io"
	"log"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/registry"

	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
)

const (
	dataDir = "/var/paddock"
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

// up starts all roles, and waits for a healthy host.
func up(t *testing.T, driver, setting string) (stop func()) {
	t.Helper()
	for _, pair := range []string{
		setting, "PADDOCK_DATA_DIR=" + dataDir, "PADDOCK_DRIVERS=" + driver, "PADDOCK_DEFAULT_DRIVER=" + driver,
		"PADDOCK_NODE_ID=machine", "PADDOCK_ON_STOP=kill", "PADDOCK_WARM_MAX_PER_TEMPLATE=0", "PADDOCK_CPU_OVERCOMMIT=8",
		"PADDOCK_START_TIMEOUT=8m", "PADDOCK_CREATE_TIMEOUT=10m", "PADDOCK_TRANSITION_TIMEOUT=10m",
		"PADDOCK_HEARTBEAT_INTERVAL=20s", "PADDOCK_HOST_STALE_AFTER=2m",
	} {
		name, value, _ := strings.Cut(pair, "=")
		t.Setenv(name, value)
	}
	c := exec.Command("paddock", "up")
	c.Stderr = os.Stderr // the machine's console
	must(t, c.Start())
	ended := make(chan error, 1)
	go func() { ended <- c.Wait() }()
	stop = sync.OnceFunc(func() {
		if err := errors.Join(c.Process.Signal(syscall.SIGTERM), <-ended); err != nil {
			t.Errorf("paddock up: %v", err)
		}
	})
	t.Cleanup(stop)
	eventually(t, "a healthy host", func() (string, bool) {
		if len(ended) > 0 {
			t.Fatal("paddock up has ended")
		}
		hosts := sh(t, "paddock host list 2>&1 || true")
		return hosts, strings.Contains(hosts, " healthy")
	})
	return stop
}

func image(t *testing.T) string {
	t.Helper()
	server := httptest.NewServer(registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	t.Cleanup(server.Close)
	return service.BusyboxImage(t, server.Listener.Addr().String())
}

func eventually(t *testing.T, what string, check func() (state string, ok bool)) {
	t.Helper()
	for deadline := time.Now().Add(5 * time.Minute); ; time.Sleep(5 * time.Second) {
		state, ok := check()
		if ok {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s\ngot:\n%s", what, state)
		}
	}
}

func paddock(t *testing.T, args ...string) string {
	t.Helper()
	return run(t, "paddock", args...)
}

func sh(t *testing.T, script string) string {
	t.Helper()
	return run(t, "sh", "-ec", script)
}

func run(t *testing.T, name string, args ...string) string {
	t.Helper()
	c := exec.CommandContext(t.Context(), name, args...)
	var stderr strings.Builder
	c.Stderr = &stderr
	out, err := c.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", c, err, out, &stderr)
	}
	return strings.TrimSpace(string(out))
}

var must = testkit.Must
