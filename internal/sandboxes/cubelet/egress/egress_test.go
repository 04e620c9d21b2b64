package egress

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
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
