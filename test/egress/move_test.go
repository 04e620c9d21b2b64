package egress_test

import (
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/networktest"
	"github.com/paddock-dev/paddock/test/egress/rig"
	hosts "github.com/paddock-dev/paddock/test/portable/rig"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

// A sandbox keeps its secrets, its CA, its log and its recording when a drain moves it to another host.
func TestMove(t *testing.T) {
	tier.Long(t)
	in := rig.NewInternet(t)
	var mirrored atomic.Int64
	in.Serve(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Host == mirror {
			mirrored.Add(1)
		}
		_, _ = io.WriteString(w, digest(r.Header.Get("Authorization")))
	}))
	c := hosts.New(t, hosts.Options{Hosts: 2, Env: in.Env})

	// The test's namespace is the router between the hosts and the internet, and the first address of each network.
	routeFrom := func(ip string) error {
		return netlink.RouteAdd(&netlink.Route{Gw: net.ParseIP(ip[:strings.LastIndex(ip, ".")] + ".1")})
	}
	c.Check(os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0o644))
	in.Inside(func() error {
		names := networktest.NewNameServer(t, rig.Address)
		names.Set(api, "@ 3600 A "+rig.Address)
		names.Set(mirror, "@ 3600 A "+rig.Address)
		return routeFrom(rig.Address)
	})
	for _, h := range c.Hosts {
		c.Check(h.InNetwork(func() error { return routeFrom(h.IP) }))
	}

	c.Must("tpl", "create-from-image", "--image", service.GitImage(t, service.Registry(t), in.Files()...), "--alias", template, "--dns", rig.Address, "--writable-layer-size", "64Mi")
	_, err := c.API.SetSecret(t.Context(), client.SecretSetRequest{Name: "key", Value: "moves along"})
	c.Check(err)
	id := c.Must(inject("key", "sandbox", "create", template, "--timeout", "1h")...)
	call := func(script string) (host string) {
		t.Helper()
		got, shellErr := c.Shell(t.Context(), id, script)
		s, err := c.API.GetSandbox(t.Context(), id)
		if c.Check(errors.Join(shellErr, err)); got != digest("moves along") {
			t.Fatalf("%s on %s: %q", script, s.HostID, got)
		}
		return s.HostID
	}
	from := call(`cp "$NODE_EXTRA_CA_CERTS" /root/loaded.pem; ` + callAPI)
	fetch := func(id, path string) {
		t.Helper()
		if got, err := c.Shell(t.Context(), id, "curl -sS https://"+mirror+path); got != digest("") {
			t.Errorf("%s in sandbox %s: %q, %v", path, id, got, err)
		}
	}
	frozen := func(option, volume string) string {
		id := c.Must("sandbox", "create", template, "--timeout", "1h", option, volume)
		fetch(id, "/first")
		return id
	}
	other := c.Hosts[slices.IndexFunc(c.Hosts, func(h *hosts.Host) bool { return h.ID != from })].ID
	c.Must("host", "cordon", other)
	for _, volume := range []string{"finished", "growing"} {
		c.Must("volume", "create", volume, "--size", "16Mi")
	}
	c.Must("sandbox", "delete", frozen("--record", "finished"))
	recorder, replayer := frozen("--record", "growing"), frozen("--replay", "finished")
	c.Must("host", "uncordon", other)
	c.Must("host", "drain", from, "--move", "--wait", "--timeout", "7m")
	fetch(replayer, "/first")
	fetch(recorder, "/first")
	fetch(recorder, "/second")
	if got := mirrored.Load(); got != 3 {
		t.Errorf("the mirror got %d requests, want one for each recorded download", got)
	}
	if call(`test -s "$SSL_CERT_FILE"; `+callAPI+" --cacert /root/loaded.pem") == from {
		t.Error("the sandbox has not moved")
	}
	log, err := c.API.SandboxEgress(t.Context(), id)
	if err != nil || len(log.Entries) != 1 || log.Entries[0].Count != 2 {
		t.Errorf("want the connections on both hosts: %+v, %v", log, err)
	}
}
