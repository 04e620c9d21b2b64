package egress

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/egressproxy"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

func TestFloodDoesNotEraseOtherKindsOfEntries(t *testing.T) {
	l, now, total := &sandboxLog{dir: t.TempDir()}, time.Now(), int64(0)
	add := func(name, verdict string, secrets ...string) {
		now, total = now.Add(time.Second), total+1
		l.add(now, entry{outcome: outcome{Name: name, Verdict: verdict}, Connections: 1, Sent: 10, Secrets: secrets})
	}
	add("keyed", allowed, "b")
	add("keyed", allowed, "a", "b")
	add("reached", allowed)
	for i := range maxEntries + 10 {
		add(fmt.Sprint("blocked", i), blocked)
	}
	if second := l.read().GetEntries()[1]; second.GetName() != "reached" {
		t.Errorf("after blocked attempts, the second entry is %v", second)
	}
	for i := range maxEntries / 2 {
		add(fmt.Sprint("allowed", i), allowed)
	}
	got := l.read()
	if first := got.GetEntries()[0]; fmt.Sprint(first.GetSecrets(), first.GetConnections(), first.GetSentBytes()) != "[a b] 2 20" {
		t.Errorf("the first entry is %v", first)
	}
	if len(got.GetEntries()) != maxEntries || got.GetDropped() != total-maxEntries-1 {
		t.Errorf("%d entries and %d dropped of %d events", len(got.GetEntries()), got.GetDropped(), total)
	}
	if err := l.save(true); err != nil || !proto.Equal(got, (&sandboxLog{dir: l.dir}).read()) {
		t.Errorf("the saved log differs: %v", err)
	}
}

func TestDelayedSecretsDoNotReplaceNewerOnes(t *testing.T) {
	var s Secrets
	for _, c := range []struct{ revision, version, want int64 }{{1, 5, 5}, {1, 4, 5}, {1, 6, 6}, {2, 6, 6}, {1, 7, 6}, {3, 0, 0}} {
		if s.Offer(c.revision, &hostpb.EgressSecrets{Version: c.version}); s.Current().GetVersion() != c.want {
			t.Errorf("%+v: got version %d", c, s.Current().GetVersion())
		}
	}
}

func TestNameWithPrivateAddressGetsAdvice(t *testing.T) {
	o := explain(network.Event{Name: "db.example", Blocked: true, Unreachable: true}, network.Policy{})
	if o.AllowOut != "" || !strings.Contains(o.Reason, "allow the address") {
		t.Errorf("got %+v", o)
	}
}

func TestAnAllowedPortThatARecordingCutsOffIsAMiss(t *testing.T) {
	const name = "repo.example"
	policy := network.Policy{
		CheckNames: true, AllowNames: []netpolicy.Domain{name}, AllowPorts: []netpolicy.Endpoint{{Name: name, Port: 8443}},
		Downloads: &netpolicy.Downloads{Task: "task"},
	}
	for port, want := range map[uint16]string{8443: client.DownloadMissed, 22: ""} {
		e := network.Event{Protocol: "tcp", Name: name, To: netip.AddrPortFrom(netpolicy.Placeholder(name), port), Blocked: true}
		if o := explain(e, policy); o.Download != want {
			t.Errorf("port %d: got %+v, want the download to be %q", port, o, want)
		}
	}
}

func TestAnUnusedConnectionIsAMissUnlessItsNameHadARequest(t *testing.T) {
	a := &attachment{log: sandboxLog{dir: t.TempDir()}}
	a.policy.Store(&network.Policy{Internet: true, Downloads: &netpolicy.Downloads{Task: "task", Live: []netpolicy.Domain{"live.example"}}})
	m := &Manager{attached: map[string]*attachment{"sandbox": a}}
	unused := func(name string) egressproxy.Entry {
		return egressproxy.Entry{Name: name, Port: 443, Verdict: egressproxy.Failed, Reason: egressproxy.ReasonUnused, Connections: 1}
	}
	served := egressproxy.Entry{Name: "spare.example", Port: 443, Verdict: egressproxy.Allowed, Connections: 1}
	m.record("sandbox", []egressproxy.Entry{unused("spare.example"), served, unused("live.example")})
	m.record("sandbox", []egressproxy.Entry{unused("spare.example"), unused("rejected.example")})
	var missed []string
	for _, e := range a.log.read().GetEntries() {
		if e.GetDownload() == client.DownloadMissed {
			missed = append(missed, e.GetName())
		}
	}
	if len(missed) != 1 || missed[0] != "rejected.example" {
		t.Errorf("the misses are %v, want only rejected.example", missed)
	}
}
