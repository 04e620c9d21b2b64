package network_test

import (
	"net"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/firewallcheck"
)

// The chains have the structure that each program gives them. Docker, ufw and
// firewalld themselves are not needed: the last two cases apply the rule that
// their commands produce.
const (
	dockerChains = `iptables -P FORWARD DROP; iptables -N DOCKER-USER; iptables -A DOCKER-USER -j RETURN
		iptables -A FORWARD -j DOCKER-USER
		iptables -A FORWARD -o docker0 -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
		iptables -A FORWARD -i docker0 ! -o docker0 -m comment --comment "not -j DROP" -j ACCEPT`
	ufwChains = `for c in before-input before-forward user-input user-forward not-local; do iptables -N ufw-$c; done
		iptables -P INPUT DROP; iptables -A INPUT -j ufw-before-input
		iptables -P FORWARD DROP; iptables -A FORWARD -j ufw-before-forward
		iptables -A ufw-not-local -m addrtype --dst-type LOCAL -j RETURN; iptables -A ufw-not-local -j DROP
		iptables -A ufw-before-input -i lo -j ACCEPT; iptables -A ufw-before-input -j ufw-not-local
		for c in input forward; do
			iptables -A ufw-before-$c -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
			iptables -A ufw-before-$c -j ufw-user-$c
		done`
	firewalldChains = `nft 'table inet firewalld {
		chain trusted { accept; }; chain public { limit rate 1/minute log; reject; }
		chain zones { goto public; }
		chain forward { type filter hook forward priority 10; ct state { established, related } accept; jump zones; reject; }
		chain input { type filter hook input priority 10; ct state established,related accept; ct status dnat accept; iifname "lo" accept; reject; }
	}'`
	nftChains = `nft 'table inet filter {
		set lan { type ipv4_addr; flags interval; elements = { 192.168.0.0/16 }; }
		chain forward { type filter hook forward priority 0; policy drop; ip saddr @lan accept; ip6 saddr != ::1 accept; }
		chain input { type filter hook input priority 0; policy drop
			ct state vmap { established : accept, invalid : drop }; iif lo accept; tcp dport 20000-21000 accept; }
	}'`
)

func TestOtherFirewallsAreFoundAndTheirCommandsWork(t *testing.T) {
	withFixture(t, "f0e6", func(r *fixture) {
		shell := func(script string) {
			t.Helper()
			if out, err := exec.CommandContext(t.Context(), "sh", "-ec", script).CombinedOutput(); err != nil {
				t.Fatalf("%s: %v: %s", script, err, out)
			}
		}
		n := r.sandbox("it", network.Policy{Internet: true})
		s := newSniffer(t, r.world)
		for _, c := range []struct {
			setup, owner, command string
			traffic               []firewallcheck.Traffic
			instead               string // runs in place of the suggested commands
		}{
			{setup: "iptables -A FORWARD -i docker0 -j DROP; iptables -A INPUT ! -i pd+ -p tcp --dport 22 -j REJECT"},
			{setup: "nft 'table ip6 filter { chain forward { type filter hook forward priority 0; policy drop; }; }'"},
			{dockerChains, "Docker", "iptables -I DOCKER-USER -i pd+ -j ACCEPT", []firewallcheck.Traffic{firewallcheck.Egress}, ""},
			{"iptables -P FORWARD DROP; iptables -A FORWARD -i pd+ -j ACCEPT", "iptables", "iptables -I FORWARD -o pd+ -j ACCEPT", []firewallcheck.Traffic{firewallcheck.Egress}, ""},
			{"iptables -A INPUT -i lo -j ACCEPT; iptables -A INPUT -j REJECT", "iptables", "iptables -I INPUT -i pd+ -p udp --dport 20053 -j ACCEPT", []firewallcheck.Traffic{firewallcheck.DNS, firewallcheck.Proxied, firewallcheck.Replies}, ""},
			{nftChains, "nftables", `nft 'insert rule inet filter forward iifname pd* accept'`, []firewallcheck.Traffic{firewallcheck.Egress, firewallcheck.DNS}, ""},
			{
				ufwChains, "ufw", "ufw route allow in on pd+",
				[]firewallcheck.Traffic{firewallcheck.Egress, firewallcheck.DNS, firewallcheck.Proxied},
				"iptables -A ufw-user-forward -i pd+ -j ACCEPT; for p in tcp udp; do for n in 20053 20080; do iptables -A ufw-user-input -i pd+ -p $p --dport $n -j ACCEPT; done; done",
			},
			{
				firewalldChains, "firewalld", "firewall-cmd --permanent --zone=trusted --add-interface=pd+",
				[]firewallcheck.Traffic{firewallcheck.Egress},
				`nft 'insert rule inet firewalld zones iifname pd* goto trusted'`,
			},
			// Last, because a flush leaves legacy tables.
			{strings.ReplaceAll(dockerChains, "iptables", "iptables-legacy"), "Docker", "iptables-legacy -I DOCKER-USER -i pd+ -j ACCEPT", []firewallcheck.Traffic{firewallcheck.Egress}, ""},
		} {
			shell("nft flush ruleset; " + c.setup)
			check(t, r.p.Permit(t.Context(), nil))
			blocks, err := r.p.Blocks(t.Context())
			check(t, err)
			commands := firewallcheck.Commands(blocks)
			if !slices.EqualFunc(blocks, c.traffic, func(b firewallcheck.Block, want firewallcheck.Traffic) bool {
				return b.Traffic == want && b.Firewall == c.owner
			}) ||
				c.command != "" && !slices.Contains(commands, c.command) {
				t.Fatalf("%s:\nfound %v with %q", c.setup, blocks, commands)
			}
			if c.owner != "iptables" && len(blocks) > 0 {
				sendProbe(t, namespaceOf(t, n), "udp4", net.JoinHostPort(public, "7001"))
				if got := s.probes(); len(got) > 0 {
					t.Errorf("%s: reported as blocked, but %q was delivered", c.setup, got)
				}
			}
			if c.instead != "" {
				commands = []string{c.instead}
			}
			shell(strings.Join(commands, " && "))
			if blocks, err := r.p.Blocks(t.Context()); len(blocks) > 0 || err != nil {
				t.Fatalf("after %q: %v, %v", commands, blocks, err)
			}
			r.resolves(n, "a.test", public)
			r.reaches(n, public, other)
		}
	})
}
