package network_test

import (
	"fmt"
	"testing"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

func TestANameWithAPortOpensOnlyThatPort(t *testing.T) {
	withFixture(t, "f0f9", func(r *fixture) {
		policy := network.Policy{AllowPorts: []netpolicy.Endpoint{{Name: "a.test", Port: 7000}, {Name: "b.test", Port: 7001}, {Name: "*.wild.test", Port: 7000}}}
		n := r.sandbox("it", policy)
		r.reaches(n)
		r.resolves(n, "a.test", public)
		r.resolves(n, "b.test", other)
		r.resolves(n, "c.test", "NXDOMAIN")
		r.Set("lan.wild.test", "@ 600 A "+lan)
		r.resolves(n, "lan.wild.test", "NOERROR")
		nft(t, fmt.Sprintf("add element inet paddock_f0f9 s%d_ports { %s . 7000 }", n.Slot, lan)) // the rules refuse it too
		r.reaches(n, public)

		nft(t, "flush ruleset")
		check(t, r.p.Change(t.Context(), n, r.policy("it", policy)))
		r.reaches(n, public)
		r.p.Stop()
		r.start()
		check(t, r.p.Change(t.Context(), n, r.policy("it", policy)))
		r.reaches(n, public)

		policy.AllowPorts = []netpolicy.Endpoint{{Name: "a.test", Port: 7001}, {Name: "b.test", Port: 7000}}
		policy.Internet, policy.DenyNames, policy.Deny = true, names{"b.test"}, prefixes(public+"/32", other+"/32")
		check(t, r.p.Change(t.Context(), n, r.policy("it", policy)))
		r.resolves(n, "b.test", other)
		r.reaches(n, other)
	})
}

func TestAPortDoesNotOpenTheRestOfADeniedName(t *testing.T) {
	withFixture(t, "f0fa", func(r *fixture) {
		policy := network.Policy{Internet: true, DenyNames: names{"*.test"}, AllowPorts: []netpolicy.Endpoint{{Name: "a.test", Port: 7001}, {Name: "b.test", Port: 7000}}}
		n := r.sandbox("it", policy)
		r.resolves(n, "a.test", public)
		r.resolves(n, "b.test", other)
		r.reaches(n, other)

		nft(t, "flush ruleset")
		check(t, r.p.Change(t.Context(), n, r.policy("it", policy)))
		r.reaches(n, other)
		r.p.Stop()
		r.start()
		check(t, r.p.Change(t.Context(), n, r.policy("it", policy)))
		r.reaches(n, other)

		policy.DenyNames = nil
		check(t, r.p.Change(t.Context(), n, r.policy("it", policy)))
		r.reaches(n, public, other)
	})
}
