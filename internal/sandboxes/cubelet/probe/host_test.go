package probe_test

import (
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/probe"
	"github.com/paddock-dev/paddock/test/tier"
)

func TestSubnetOverlap(t *testing.T) {
	tier.Integration(t)
	for name, address := range map[string]string{"lan0": "10.77.200.5/24", "pd12ab-3": "10.78.0.1/32"} {
		link := &netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: name}, PeerName: "peer-" + name}
		addr, err := netlink.ParseAddr(address)
		if err := errors.Join(err, netlink.LinkAdd(link), netlink.AddrAdd(link, addr), netlink.LinkSetUp(link)); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = netlink.LinkDel(link) }) // the namespace ends with the process anyway
	}
	resolvers := filepath.Join(t.TempDir(), "resolv.conf")
	if err := os.WriteFile(resolvers, []byte("nameserver 10.79.3.3\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for subnet, want := range map[string]string{
		"10.77.0.0/16": "the route to 10.77.200.0/24",
		"10.78.0.0/16": "", // only a sandbox's link is there
		"10.79.0.0/16": "the name server 10.79.3.3",
		"10.80.0.0/16": "",
	} {
		err := probe.SubnetOverlapWith(netip.MustParsePrefix(subnet), []string{resolvers})
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", subnet, err, want)
		}
	}
}

func TestSysctlAtLeast(t *testing.T) {
	dir := t.TempDir()
	if err := errors.Join(os.Mkdir(filepath.Join(dir, "vm"), 0o700), os.WriteFile(filepath.Join(dir, "vm/max_map_count"), []byte("65530\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	if err := probe.SysctlAtLeast(dir, "vm.max_map_count", 65530); err != nil {
		t.Error(err)
	}
	if err := probe.SysctlAtLeast(dir, "vm.max_map_count", 65531); err == nil || !strings.Contains(err.Error(), "vm.max_map_count is 65530") {
		t.Errorf("a low value: %v", err)
	}
	if probe.SysctlAtLeast(dir, "user.max_user_namespaces", 2) == nil {
		t.Error("a missing setting passed")
	}
}

func TestOldKernelsAreRefused(t *testing.T) {
	for release, works := range map[string]bool{"4.18.0-553.el8_10.x86_64": false, "5.4.0-216-generic": false, "5.10.0-33-amd64": true, "6.1.0": true, "unknown": false} {
		if err := probe.CheckRelease(release); (err == nil) != works {
			t.Errorf("%s: %v", release, err)
		}
	}
}
