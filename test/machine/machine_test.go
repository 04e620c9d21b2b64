package machine

import (
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/tier"
)

func TestEmulated(t *testing.T) {
	tier.Slice(t)
	const text = `it's "$quoted"`
	if !Emulated(t, Options{
		CPUs: 3, MemoryMiB: 512, Programs: []string{"nft", "ip", "tc", "mke2fs"}, Build: []string{"cmd/paddock-vminit"}, Env: []string{"TEXT=" + text},
		Prepare: func(root string) { must(t, os.WriteFile(filepath.Join(root, "text"), []byte(text), 0o644)) },
	}) {
		return
	}
	if n := runtime.NumCPU(); n != 3 {
		t.Errorf("%d CPUs, want 3", n)
	}
	if links, err := net.Interfaces(); err != nil || len(links) != 1 {
		t.Errorf("interfaces %v, %v; want only loopback", links, err)
	}
	if env, file := os.Getenv("TEXT"), string(read(t, "/text")); env != text || file != text {
		t.Errorf("variable %q, file %q; want %q", env, file, text)
	}
	run(t, "sh", "-exc", `
		test -x $PADDOCK_BIN/paddock-vminit
		grep -w memory /sys/fs/cgroup/cgroup.controllers
		ip link add v0 type veth peer name v1
		ip tuntap add t0 mode tap
		tc qdisc add dev v0 clsact
		tc filter add dev v0 ingress matchall action drop
		nft 'add table inet t; add chain inet t c { type nat hook postrouting priority 0; }; add rule inet t c ct state new masquerade'
		mke2fs -q -t ext4 /tmp/image 8M
		mkdir /tmp/mnt
		mount -o loop /tmp/image /tmp/mnt
		unshare -m pivot_root /tmp/mnt /tmp/mnt/lost+found`)
}

func TestFailureIsReported(t *testing.T) {
	tier.Slice(t)
	if Inside() {
		t.Fatal("failing on purpose")
	}
	if console, passed := boot(t, Options{}); passed || !strings.Contains(console, "failing on purpose") {
		t.Errorf("passed = %v, console:\n%s", passed, console)
	}
}
