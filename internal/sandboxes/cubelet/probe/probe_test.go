package probe_test

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/cgroup"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/probe"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime/runtimetest"
	"github.com/paddock-dev/paddock/test/testkit"
	"github.com/paddock-dev/paddock/test/tier"
)

// findLeftovers returns the mounts, links and files left by the probes, ignoring those of other programs.
func findLeftovers(t *testing.T, dir string) []string {
	t.Helper()
	var found []string
	b, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(b)) {
		if strings.Contains(line, dir) {
			found = append(found, line)
		}
	}
	for _, name := range []string{"probe0", "probe1"} {
		if _, err := netlink.LinkByName(name); err == nil {
			found = append(found, name)
		}
	}
	left, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range left {
		found = append(found, e.Name())
	}
	return found
}

// This machine runs the sandboxes of the other tests, so it passes.
func TestProbesPassWithoutSideEffects(t *testing.T) {
	tier.Integration(t)
	dir, before := t.TempDir(), map[string]string{}
	for _, ns := range []string{"mnt", "net", "pid_for_children", "ipc", "uts"} {
		before[ns], _ = os.Readlink("/proc/self/ns/" + ns) // compared below
	}
	for name, run := range map[string]func() error{
		"namespaces": probe.Namespaces,
		"veth":       probe.Veth,
		"barrier":    probe.Barrier,
		"rules":      func() error { return probe.Rules(t.Context()) },
		"image":      func() error { return probe.Image(dir) },
		"overlay":    probe.Overlay,
		"cgroups":    func() error { _, err := cgroup.Check(); return err },
	} {
		if err := run(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	for _, ns := range []string{"mnt", "net", "pid_for_children", "ipc", "uts"} {
		now, err := os.Readlink("/proc/self/ns/" + ns)
		if err != nil || now != before[ns] {
			t.Errorf("namespace %s of this process: %s, it was %s (%v)", ns, now, before[ns], err)
		}
	}
	if left := findLeftovers(t, dir); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
	if kind, _ := cgroup.Check(); kind != "v1" && kind != "v2" {
		t.Errorf("cgroups %q", kind)
	}
}

func TestMissingRequirementIsReported(t *testing.T) {
	tier.Integration(t)
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	if err := probe.Rules(t.Context()); err == nil || !strings.Contains(err.Error(), "nft") {
		t.Errorf("without nft: %v", err)
	}
	if err := probe.Image(filepath.Join(dir, "none")); err == nil {
		t.Error("Image succeeded in a missing directory")
	}
}

// A kernel without NFT_CONNLIMIT accepts the base table, and refuses a sandbox's own chain.
func TestRulesIncludeThoseOfASandbox(t *testing.T) {
	tier.Integration(t)
	nft, err := exec.LookPath("nft")
	testkit.Must(t, err)
	dir := t.TempDir()
	script := `#!/bin/sh
rules=$(cat)
case $rules in *"ct count"*) echo "no connlimit" >&2; exit 1 ;; esac
echo "$rules" | ` + nft + ` "$@"`
	testkit.Must(t, os.WriteFile(filepath.Join(dir, "nft"), []byte(script), 0o755))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	if err := probe.Rules(t.Context()); err == nil || !strings.Contains(err.Error(), "no connlimit") {
		t.Errorf("without connection limits: %v", err)
	}
}

func TestTimeoutIsNotAMissingFeature(t *testing.T) {
	ctx, cancel := context.WithDeadline(t.Context(), time.Unix(1, 0))
	defer cancel()
	_, runtimeErr := probe.Runtime(ctx, "/bin/true")
	_, firewallErr := probe.Firewall(ctx, network.New("0000", netip.MustParsePrefix("10.0.0.0/24")))
	for _, err := range []error{probe.Rules(ctx), runtimeErr, firewallErr} {
		if !errors.Is(err, probe.ErrTimeout) {
			t.Errorf("%v, want a timeout", err)
		}
	}
	if _, err := probe.Runtime(t.Context(), "/nonexistent"); errors.Is(err, probe.ErrTimeout) {
		t.Errorf("a missing program: %v", err)
	}
}

func TestRuntime(t *testing.T) {
	if v, err := probe.Runtime(t.Context(), runtimetest.Runsc(t)); err != nil || !regexp.MustCompile(`\d{8}`).MatchString(v) {
		t.Errorf("runsc: %q, %v", v, err)
	}
	for _, bad := range []string{"/nonexistent", "/bin/true", "/bin/false", "/etc/passwd"} {
		if v, err := probe.Runtime(t.Context(), bad); err == nil {
			t.Errorf("%s was accepted as runsc %q", bad, v)
		}
	}
}

func TestGuest(t *testing.T) {
	tier.Integration(t)
	good := runtimetest.Build(t, "cmd/paddock-guest")
	if err := probe.Guest(good); err != nil {
		t.Errorf("the guest: %v", err)
	}
	b, err := os.ReadFile(good)
	if err != nil {
		t.Fatal(err)
	}
	plain, foreign := filepath.Join(t.TempDir(), "plain"), filepath.Join(t.TempDir(), "foreign")
	const machine = 18 // offset of e_machine in the ELF header
	other := append([]byte(nil), b...)
	other[machine] = 22 // s390
	for path, text := range map[string][]byte{plain: b, foreign: other} {
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for path, want := range map[string]string{"/nonexistent": "no such file", "/etc/passwd": "magic", "/bin/ls": "loader", plain: "not executable", foreign: "this machine"} {
		if err := probe.Guest(path); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want an error containing %q", path, err, want)
		}
	}
}

func TestPortOwner(t *testing.T) {
	for _, addr := range []string{"127.0.0.1:0", "[::1]:0"} {
		l, err := net.Listen("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		port := uint16(l.Addr().(*net.TCPAddr).Port)
		if pid, name := probe.PortOwner(port); pid != os.Getpid() || name == "" {
			t.Errorf("%s: process %d %q, want %d", addr, pid, name, os.Getpid())
		}
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		if pid, _ := probe.PortOwner(port); pid == os.Getpid() {
			t.Errorf("%s: a closed listener still has an owner", addr)
		}
	}
}
