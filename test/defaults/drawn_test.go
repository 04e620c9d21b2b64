package defaults_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/egress/rig"
	"github.com/paddock-dev/paddock/test/tier"
)

const (
	public   = "public." + rig.Domain
	secret   = "secret." + rig.Domain // at the same address
	wildcard = "*." + rig.Domain
	subnet   = "198.51.100.0/24"
	anywhere = "0.0.0.0/0"
)

// A probe is something that a sandbox may be able to do.
type probe struct {
	name, script string
	entries      []string // those of a policy that match its destination, the most specific first
}

func byName(name string) probe {
	script := "curl -fsm 10 http://" + name + " || curl -fsm 10 --connect-to ::" + rig.Address + ": https://" + name
	return probe{name, script, []string{name, wildcard, rig.Address, subnet, anywhere}}
}

func byAddress(port string) probe {
	return probe{"port " + port, "curl -fsm 10 http://" + rig.OtherAddress + ":" + port, []string{rig.OtherAddress, subnet, anywhere}}
}

var (
	destinations = []probe{byName(public), byName(secret), byAddress("80"), byAddress("8080")}
	privileges   = []probe{
		{name: "--read-only", script: "busybox touch /etc/note"},
		{name: "--cap-drop=CHOWN", script: "busybox touch /tmp/note && busybox chown 7 /tmp/note"},
		{name: "--no-new-privs", script: "! busybox grep -q 'NoNewPrivs:.1' /proc/self/status"},
	}
)

// can returns the names of the probes that succeed in s.
func (s sandbox) can(probes ...probe) (names []string) {
	s.t.Helper()
	script := ""
	for _, p := range probes {
		script += fmt.Sprintf("if { %s; } &>/dev/null; then echo '%s'; fi\n", p.script, p.name)
	}
	for line := range strings.Lines(s.shell(script)) {
		names = append(names, strings.TrimSpace(line))
	}
	return names
}

// settings are those of a template or a create.
type settings struct {
	internet    string // "", "true" or "false"
	allow, deny []string
	without     []string // names of privileges
}

func draw(rng *rand.Rand) (s settings) {
	s.internet = []string{"", "", "true", "false"}[rng.IntN(4)]
	for _, entry := range []string{public, secret, wildcard, rig.Address, rig.OtherAddress, subnet, anywhere} {
		if rng.IntN(4) == 0 {
			s.allow = append(s.allow, entry)
		}
		if rng.IntN(6) == 0 {
			s.deny = append(s.deny, entry)
		}
	}
	for _, p := range privileges {
		if rng.IntN(3) == 0 {
			s.without = append(s.without, p.name)
		}
	}
	return s
}

func (s settings) flags() []string {
	flags := slices.Clone(s.without)
	if s.internet != "" {
		flags = append(flags, "--allow-internet-access="+s.internet)
	}
	for _, entry := range s.allow {
		flags = append(flags, "--allow-out", entry)
	}
	for _, entry := range s.deny {
		flags = append(flags, "--deny-out", entry)
	}
	return flags
}

func (w world) templateWith(s settings, user string) string {
	network := &client.NetworkConfig{AllowOut: s.allow, DenyOut: s.deny}
	if s.internet != "" {
		network.AllowInternetAccess = new(s.internet == "true")
	}
	security := &client.SecurityContext{
		RunAsUsername: user, ReadonlyRootfs: slices.Contains(s.without, "--read-only"), NoNewPrivs: slices.Contains(s.without, "--no-new-privs"),
		Capabilities: &client.Capabilities{Drop: []string{"MKNOD"}},
	}
	if slices.Contains(s.without, "--cap-drop=CHOWN") {
		security.Capabilities.Drop = []string{"CHOWN"}
	}
	return w.newTemplate(network, &client.ContainerOverride{Security: security})
}

// decides returns what the most specific of the entries says about a destination, or "".
func (s settings) decides(p probe) string {
	for _, entry := range p.entries {
		if slices.Contains(s.deny, entry) {
			return "deny"
		}
		if slices.Contains(s.allow, entry) {
			return "allow"
		}
	}
	if s.internet == "false" {
		return "deny"
	}
	return ""
}

// checkDrawnRestrictions draws templates and creates, and looks for each requested restriction from inside the sandbox.
func checkDrawnRestrictions(w world) {
	rng := rand.New(rand.NewPCG(tier.Seed(w.t), 109))
	for round := range tier.Rounds(3, 10, 40) {
		base := draw(rng)
		id := w.templateWith(base, []string{"", "root", "1000"}[round%3])
		for i := range 3 {
			request := draw(rng)
			w.run(fmt.Sprint(round, "-", i), func(w world) {
				w.t.Logf("template %+v, create %+v", base, request)
				s := w.create(id, append(request.flags(), "--name", "drawn")...)
				s.has("the create", request)
				s.lacks("the template", base.without)
				if len(base.deny) == 0 { // Otherwise a test that blocks everything would pass.
					can := s.can(destinations...)
					for _, p := range destinations {
						if request.decides(p) == "allow" && !slices.Contains(can, p.name) {
							w.t.Errorf("%s is allowed, and unreachable", p.name)
						}
					}
				}
				w.own(s.do("clone")).has("a clone", request)
				w.equal("a reuse with the same flags", w.create(id, append(request.flags(), "--name", "drawn", "--reuse")...).id, s.id)

				// Other restrictions either apply to a reused sandbox and to a copy, or the call fails.
				other, snapshot := draw(rng), s.do("snapshot")
				if r := w.Try(slices.Concat([]string{"sandbox", "create", id, "--name", "drawn", "--reuse"}, other.flags())...); r.Code == 0 {
					s.has("a reuse", other)
				}
				if rng.IntN(2) == 0 {
					other.without = request.without
				}
				r := w.Try(append([]string{"sandbox", "create", snapshot}, other.flags()...)...)
				if r.Code == 0 {
					w.own(r.Stdout).has("a copy", other)
				} else if !strings.Contains(r.Stderr, "privileges") || slices.Equal(other.without, request.without) {
					w.t.Errorf("a copy with %+v: %s", other, r.Stderr)
				}
			})
		}
	}
}

func (s sandbox) has(what string, requested settings) {
	s.t.Helper()
	can := s.can(destinations...)
	for _, p := range destinations {
		if requested.decides(p) == "deny" && slices.Contains(can, p.name) {
			s.t.Errorf("%s with %+v reaches %s", what, requested, p.name)
		}
	}
	s.lacks(what, requested.without)
}

func (s sandbox) lacks(what string, without []string) {
	s.t.Helper()
	for _, name := range s.can(privileges...) {
		if slices.Contains(without, name) {
			s.t.Errorf("%s has %s, which has no effect", what, name)
		}
	}
}
