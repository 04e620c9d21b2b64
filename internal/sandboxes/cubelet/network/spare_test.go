package network_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network"
	"github.com/paddock-dev/paddock/test/testkit"
)

// keepSpares runs KeepSpares in the host namespace until stop is called.
func keepSpares(t *testing.T, l topology, p *network.Pool, size int) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() {
		done <- inside(l.host, func() error { p.KeepSpares(ctx, size); return nil })
	}()
	stop = sync.OnceFunc(func() { cancel(); check(t, <-done) })
	t.Cleanup(stop)
	return stop
}

func namespacesOf(t *testing.T, tag string) []string {
	t.Helper()
	paths, err := filepath.Glob("/run/netns/paddock-" + tag + "-*")
	check(t, err)
	return paths
}

func TestSparesAreUsedRefilledAndRemoved(t *testing.T) {
	l := newTopology(t)
	p := pool(t, "f0c1", "10.228.11.0/24")
	check(t, p.Open(t.Context()))
	stop := keepSpares(t, l, p, 3)
	testkit.Eventually(t, "three spares", func() bool { return p.Spares() == 3 })
	n, err := p.Reserve("it")
	check(t, err)
	before, err := netns.GetFromPath(n.Path()) // a spare exists before Create
	check(t, err)
	defer before.Close()
	check(t, p.Create(n))
	after, err := netns.GetFromPath(n.Path())
	check(t, err)
	defer after.Close()
	if !after.Equal(before) {
		t.Error("Create made another namespace")
	}
	check(t, p.Permit(t.Context(), map[network.Network]network.Policy{n: {Internet: true}}))
	if got := sourceSeenBy(t, n, public+":7000"); got != uplink {
		t.Errorf("seen as %q", got)
	}
	testkit.Eventually(t, "the refill", func() bool { return p.Spares() == 3 })
	if unused, err := network.Unused("f0c1"); err != nil || len(unused) != 2*3 || unused[n.Path()] {
		t.Errorf("unused: %v, %v", unused, err)
	}
	late, err := p.Reserve("late")
	check(t, err)
	stop()
	if left := namespacesOf(t, "f0c1"); len(left) != 2 {
		t.Errorf("after the stop: %v, want the used one and the reserved one", left)
	}
	p.Release(late)
	check(t, p.Destroy(n))
	check(t, p.Close(t.Context()))
	if left := namespacesOf(t, "f0c1"); len(left) != 0 {
		t.Errorf("left: %v", left)
	}
}

// With one address, the refill and the creates compete for it every time.
func TestSparesCostNoAddressAndAreNeverReused(t *testing.T) {
	l := newTopology(t)
	p := pool(t, "f0c2", "10.228.12.0/30")
	seen := map[string]bool{}
	for i := range 10 {
		stop := keepSpares(t, l, p, 4)
		testkit.Eventually(t, "a spare's namespace", func() bool { return len(namespacesOf(t, "f0c2")) == 1 })
		n := createNetwork(t, p, strconv.Itoa(i), network.Policy{})
		ns, err := netns.GetFromPath(n.Path())
		check(t, err)
		t.Cleanup(func() { check(t, ns.Close()) }) // keep it open so that the kernel does not reuse its inode number
		if seen[ns.UniqueId()] {
			t.Errorf("%s was used before", ns.UniqueId())
		}
		seen[ns.UniqueId()] = true
		check(t, p.Destroy(n))
		stop()
	}
}

func TestDamagedSpareIsRecreated(t *testing.T) {
	l := newTopology(t)
	p := pool(t, "f0c3", "10.228.13.0/24")
	check(t, p.Open(t.Context()))
	keepSpares(t, l, p, 1)
	testkit.Eventually(t, "a spare", func() bool { return p.Spares() == 1 })
	n, err := p.Reserve("it")
	check(t, err)
	link, err := netlink.LinkByName(fmt.Sprint("pdf0c3-", n.Slot))
	check(t, err)
	check(t, netlink.LinkDel(link))
	check(t, p.Create(n))
	check(t, p.Permit(t.Context(), map[network.Network]network.Policy{n: {Internet: true}}))
	if got := sourceSeenBy(t, n, public+":7000"); got != uplink {
		t.Errorf("seen as %q", got)
	}
}

func TestSparesOfAnEarlierProcessAreSwept(t *testing.T) {
	l := newTopology(t)
	first := pool(t, "f0c4", "10.228.14.0/24")
	keepSpares(t, l, first, 2)
	testkit.Eventually(t, "spares", func() bool { return first.Spares() == 2 })
	n := createNetwork(t, first, "it", network.Policy{})
	testkit.Eventually(t, "the refill", func() bool { return first.Spares() == 2 })
	check(t, pool(t, "f0c4", "10.228.14.0/24").Sweep([]network.Network{n}))
	if _, err := os.Stat(n.Path()); err != nil || len(namespacesOf(t, "f0c4")) != 1 {
		t.Errorf("%v, %v, want the used one alone", namespacesOf(t, "f0c4"), err)
	}
}
