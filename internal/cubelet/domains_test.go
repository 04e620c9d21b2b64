package cubelet_test

import (
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/cubelet/network/networktest"
	"github.com/paddock-dev/paddock/internal/hostpb"
)

// A program in a real sandbox connects by name. What it resolved stays open
// over a crash of the cubelet and a pause, since it may have cached it.
func TestASandboxReachesDomains(t *testing.T) {
	if !networktest.Isolated(t) {
		return
	}
	var server *networktest.NameServer
	newOutside(t, func() { server = networktest.NewNameServer(t, "0.0.0.0") })
	server.Set("api.one.test", "@ 900 CNAME edge.test.", "edge.test. 900 A "+beyond)
	server.Set("two.test", "@ 900 A "+beyondToo)
	w := newWorld(t)
	kill, died := w.openChild("")
	w.hold()
	r := request()
	r.Egress, r.Resolver = &hostpb.Egress{AllowNames: []string{"*.one.test"}}, &hostpb.Resolver{Servers: []string{beyond}}
	r.NetworkRevision, r.Generation = 1, 1
	i := w.create(r).GetSandboxId()
	dials := func(host, want string) {
		t.Helper()
		if got := w.exec(i, "probe", "dial", host+beyondPort, "30"); !strings.Contains(got.out, want) {
			t.Errorf("%s: %+v, want %s", host, got, want)
		}
	}
	dials(beyond, "refused")
	dials("api.one.test", "connected")
	dials("two.test", "no such host")

	kill()
	<-died
	w.open()
	dials(beyond, "connected")
	dials("api.one.test", "connected")

	check(t, w.pause(i, 2, true))
	check(t, w.resume(i, 3))
	dials(beyond, "connected")
	dials("api.one.test", "connected")
	dials(beyondToo, "refused")

	_, err := w.host.UpdateSandbox(w.ctx(), &hostpb.UpdateSandboxRequest{
		SandboxId: i, Revision: 2, Egress: &hostpb.Egress{AllowNames: []string{"two.test"}},
	})
	check(t, fromGRPC(err))
	dials(beyond, "refused")
	dials("api.one.test", "no such host")
	dials("two.test", "connected")
	w.delete(i)
	w.mustBeEmpty()
}
