package network

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"net/netip"
	"os"
	"slices"
	"strings"
	"text/template"

	"github.com/paddock-dev/paddock/internal/platform/outbound"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

// Policy is the egress policy that a Pool enforces.
type Policy = netpolicy.Policy

// removeCovered drops the prefixes that another entry covers, because the kernel rejects sets with
// overlapping intervals.
func removeCovered(list []netip.Prefix) (result []netip.Prefix) {
	for _, p := range slices.SortedFunc(slices.Values(list), netip.Prefix.Compare) { // A network precedes those that it covers.
		if len(result) == 0 || !result[len(result)-1].Contains(p.Addr()) {
			result = append(result, p.Masked())
		}
	}
	return result
}

// formatSet formats prefixes as the elements of an nft set.
func formatSet(list []netip.Prefix) string {
	elements := make([]string, 0, len(list))
	for _, p := range removeCovered(list) {
		elements = append(elements, p.String())
	}
	return strings.Join(elements, ", ")
}

// flowLimits bound one sandbox's share of the host's conntrack table. Open alone
// would not: the kernel leaves closed TCP connections out of that count, yet
// tracks them for two more minutes.
type flowLimits struct{ Open, PerSecond, Burst int }

var defaultFlows = flowLimits{Open: 4096, PerSecond: 200, Burst: 4096}

// permitScript writes the chain of one sandbox. Packets that the chain does not accept are rejected.
// Replies and always-denied destinations never reach it. The denied set always contains the sandbox's own
// address, so that flushing the set rejects everything. If the sandbox is proxied, the chain rejects HTTP and
// HTTPS that missed the redirect, and QUIC except to the addresses that the policy lists. Names are more specific than
// networks, so a listed network admits no address of a denied name.
var permitScript = template.Must(template.New("nft").Parse(`
add chain inet {{.Table}} {{.Chain}}
flush chain inet {{.Table}} {{.Chain}}
add rule inet {{.Table}} {{.Chain}} iifgroup != {{.Version}} return
add rule inet {{.Table}} {{.Chain}} meta nfproto != ipv4 return
add rule inet {{.Table}} {{.Chain}} ip saddr != {{.IP}} return
add rule inet {{.Table}} {{.Chain}} ct status & confirmed == 0 limit rate over {{.Flows.PerSecond}}/second burst {{.Flows.Burst}} packets drop
add rule inet {{.Table}} {{.Chain}} ct status & confirmed == 0 ct count over {{.Flows.Open}} return
add rule inet {{.Table}} {{.Chain}} ct status & confirmed == 0 limit rate over {{.Floor}}/minute burst {{.Floor}} packets jump budget
add rule inet {{.Table}} {{.Chain}} ct status & confirmed == 0 ct count over {{.Floor}} jump budget
{{if .Resolver}}add rule inet {{.Table}} {{.Chain}} ct status dnat ip daddr {{.Gateway}} meta l4proto { tcp, udp } th dport {{.Port}} ` + admit + `{{end}}
{{if .Names}}add rule inet {{.Table}} {{.Chain}} meta l4proto { tcp, udp } th dport 53 return{{end}}
{{if .Proxied}}add rule inet {{.Table}} {{.Chain}} ct status dnat ip daddr {{.Gateway}} tcp dport {{.ProxyPort}} ` + admit + `
add rule inet {{.Table}} {{.Chain}} tcp dport { 80, 443 } return{{end}}
add rule inet {{.Table}} {{.Chain}} fib daddr type != unicast return
{{define "not denied"}}{{if .Resolver}}ip saddr @{{.Chain}}_denied ip daddr != @{{.Chain}}_denied {{end}}{{end}}
{{with .Private}}add rule inet {{$.Table}} {{$.Chain}} ip daddr { {{.}} } {{template "not denied" $}}` + admit + `{{end}}
add rule inet {{.Table}} {{.Chain}} ip daddr { ` + formatSet(outbound.Intranets) + ` } {{with .Private}}ip daddr != { {{.}} } {{end}}return
{{with .Public}}add rule inet {{$.Table}} {{$.Chain}} ip daddr { {{.}} } {{template "not denied" $}}` + admit + `{{end}}
{{if .Proxied}}add rule inet {{.Table}} {{.Chain}} udp dport { 80, 443 } return{{end}}
{{if .Ports}}add rule inet {{.Table}} {{.Chain}} ip daddr . tcp dport @{{.Chain}}_ports ` + admit + `{{end}}
{{if and .Resolver (not .CheckNames)}}add rule inet {{.Table}} {{.Chain}} ip daddr @{{.Chain}}_allowed ` + admit + `{{end}}
{{if .Resolver}}add rule inet {{.Table}} {{.Chain}} ip saddr != @{{.Chain}}_denied return
add rule inet {{.Table}} {{.Chain}} ip daddr @{{.Chain}}_denied return{{end}}
{{with .Deny}}add rule inet {{$.Table}} {{$.Chain}} ip daddr { {{.}} } return{{end}}
{{if .Internet}}add rule inet {{.Table}} {{.Chain}} ` + admit + `{{end}}
add element inet {{.Table}} policies { "{{.Link}}" : jump {{.Chain}} }
add element inet {{.Table}} open { "{{.Link}}" }
add element inet {{.Table}} away { {{.IP}} }
{{if or .Names .HadResolver}}add element inet {{.Table}} intercepted { "{{.Link}}" }{{end}}
{{if and .HadResolver (not .Names)}}delete element inet {{.Table}} intercepted { "{{.Link}}" }{{end}}
{{if or .Proxied .HadRules}}add element inet {{.Table}} proxied { "{{.Link}}" }{{end}}
{{if and .HadRules (not .Proxied)}}delete element inet {{.Table}} proxied { "{{.Link}}" }{{end}}
`))

var revokeScript = template.Must(template.New("nft").Parse(`
delete element inet {{.Table}} policies { "{{.Link}}" : jump {{.Chain}} }
delete element inet {{.Table}} open { "{{.Link}}" }
delete element inet {{.Table}} away { {{.IP}} }
flush chain inet {{.Table}} {{.Chain}}
delete chain inet {{.Table}} {{.Chain}}
`))

// chainParams is the template data for one sandbox's nft scripts.
type chainParams struct {
	Table, Chain, Link, IP, Private, Public, Deny string
	Internet, Names, Resolver, HadResolver        bool
	Proxied, CheckNames, HadRules, Ports          bool
	ProxyPort                                     int
	Gateway                                       netip.Addr
	Port                                          int // resolver port
	Flows                                         flowLimits
	Floor                                         int64 // see flowFloor
	Version                                       int32 // policy version; see setPolicyVersion
}

func chainOf(slot int) string { return fmt.Sprintf("s%d", slot) }

func (p *Pool) chainParams(n Network, policy Policy) chainParams {
	s := chainParams{Table: p.table(), Chain: chainOf(n.Slot), Link: p.link(n.Slot), IP: n.IP}
	s.Names, s.Resolver, s.HadResolver = policy.HasNames(), policy.UsesResolver(), p.resolverOf(n) != nil
	s.Gateway, s.Port, s.Flows, s.Floor = p.Gateway(), resolverPort, p.flows, p.flowFloor()
	s.Version = 1 + rand.Int32N(math.MaxInt32) // random, to differ from those of earlier processes
	s.Proxied, s.CheckNames, s.ProxyPort = Proxied(policy), policy.CheckNames, proxyPort
	s.Ports = len(policy.AllowPorts) > 0
	p.mu.Lock()
	s.HadRules = p.hasRules[n.Slot]
	p.mu.Unlock()
	s.Internet = policy.AllowsByDefault() && policy.Downloads == nil // A recording is reached only through the egress proxy.
	private, public := policy.Listed()
	s.Private, s.Public = formatSet(private), formatSet(public)
	if s.Internet {
		s.Deny = formatSet(policy.Deny)
	}
	return s
}

// Permit enforces each sandbox's egress policy, replacing any earlier one. It
// installs the rules of all sandboxes in one step; a policy that denies all
// egress needs no rule. Lost rules are restored first, whatever the
// policies; if that fails, the error is ErrRulesLost.
func (p *Pool) Permit(ctx context.Context, policies map[Network]Policy) error {
	var lookups []<-chan struct{}
	err := p.withRules(ctx, func() (err error) {
		if err = p.grant(ctx, policies); err == nil {
			lookups, err = p.applyNames(policies)
		}
		return err
	})
	if err == nil {
		p.awaitLookups(ctx, lookups)
	}
	return err
}

// grant writes the chains of policies and records them for a restore.
func (p *Pool) grant(ctx context.Context, policies map[Network]Policy) error {
	var script bytes.Buffer
	open := map[int]chainParams{}
	for n, policy := range policies {
		if policy.DeniesAll() {
			continue
		}
		open[n.Slot] = p.chainParams(n, policy)
		if err := permitScript.Execute(&script, open[n.Slot]); err != nil {
			return err
		}
	}
	if len(open) == 0 {
		return nil
	}
	if err := enableForwarding(); err != nil {
		return err
	}
	// Mark the slots first, since an interrupted script may have been applied.
	p.mu.Lock()
	for slot := range open {
		p.hasRules[slot] = true
	}
	p.mu.Unlock()
	for n, policy := range policies {
		if policy.UsesResolver() {
			if err := p.startResolver(ctx, n, policy); err != nil {
				return err
			}
		}
	}
	if err := p.apply(ctx, script.String()); err != nil {
		return err
	}
	p.mu.Lock()
	maps.Copy(p.grants, open)
	p.mu.Unlock()
	var errs []error
	for slot, s := range open {
		errs = append(errs, p.setPolicyVersion(slot, s.Version))
	}
	return errors.Join(errs...)
}

// Change replaces the policy of a running sandbox and drops its existing connections, so that all further
// traffic is subject to the new policy. Those to the egress proxy remain: it judges them again itself.
func (p *Pool) Change(ctx context.Context, n Network, policy Policy) error {
	if policy.DeniesAll() {
		return p.denyAll(ctx, n)
	}
	if err := p.Permit(ctx, map[Network]Policy{n: policy}); err != nil {
		return err
	}
	return p.direct.flush(ctx, p.address(n.Slot))
}

// denyAll undoes Permit for a sandbox and deletes its conntrack entries. Its connections may no longer be
// allowed, and the next sandbox with this address must not inherit them.
func (p *Pool) denyAll(ctx context.Context, n Network) error {
	p.mu.Lock()
	hasRules := p.hasRules[n.Slot]
	p.mu.Unlock()
	if !hasRules {
		return nil
	}
	if err := p.revoke(ctx, n); err != nil {
		return err
	}
	if err := p.conntrack.flush(ctx, p.address(n.Slot)); err != nil {
		return err
	}
	p.mu.Lock()
	delete(p.hasRules, n.Slot)
	p.mu.Unlock()
	return nil
}

// revoke removes a sandbox's chain and resolver. It succeeds while the rules are
// lost: the restore leaves them out.
func (p *Pool) revoke(ctx context.Context, n Network) error {
	p.recovery.lock.RLock()
	defer p.recovery.lock.RUnlock()
	if err := p.setPolicyVersion(n.Slot, 0); err != nil {
		return err
	}
	p.mu.Lock()
	delete(p.grants, n.Slot)
	p.mu.Unlock()
	if !p.watch.lost() {
		var script bytes.Buffer
		params := p.chainParams(n, Policy{})
		// Add the rules again first, so that every delete finds its target.
		if err := errors.Join(permitScript.Execute(&script, params), revokeScript.Execute(&script, params)); err != nil {
			return err
		}
		if err := p.apply(ctx, script.String()); err != nil && !p.watch.lostAfterWait() {
			return err
		}
	}
	return p.dropResolver(n)
}

const ipForwardPath = "/proc/sys/net/ipv4/ip_forward"

// enableForwarding enables IP forwarding. It is never disabled again, because other programs may have come
// to depend on it.
func enableForwarding() error {
	b, err := os.ReadFile(ipForwardPath)
	if err == nil && strings.TrimSpace(string(b)) == "1" {
		return nil
	}
	if err := os.WriteFile(ipForwardPath, []byte("1"), 0o644); err != nil {
		return fmt.Errorf("IP forwarding is disabled and could not be enabled (sysctl net.ipv4.ip_forward=1): %w", err)
	}
	return nil
}

// TryPolicy installs the rules of a sandbox that does not exist, to find out whether the kernel has all that they need.
// Use it only in a network namespace that is then thrown away.
func (p *Pool) TryPolicy(ctx context.Context) error {
	const slot = 0
	policy := Policy{Internet: true, AllowPorts: []netpolicy.Endpoint{{Name: "example.com", Port: 22}}, CheckNames: true}
	script := bytes.NewBufferString(p.addressSets(slot).script(resolved{}))
	if err := permitScript.Execute(script, p.chainParams(Network{Slot: slot, IP: p.address(slot).String()}, policy)); err != nil {
		return err
	}
	return p.nft(ctx, script, "-f", "-")
}
