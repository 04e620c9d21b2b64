package network

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"text/template"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/outbound"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/child"
)

// admit ends a rule that lets a sandbox's packet through the barrier.
const admit = "meta pkttype set host accept"

// rules are the nftables firewall that filters the egress of sandboxes. The first
// chain sees a packet before routing, so it also applies where the machine does
// not forward, and it rejects the packet instead of letting it time out. A packet
// whose source has no route through its link is spoofed. It is dropped first,
// because it could look like another sandbox's reply. A sandbox's policy is a
// chain of its own: see Permit.
//
// Emptying any chain or set must not open anything. So a packet passes the
// barrier only by the rule that accepts it, and what is forbidden is listed in
// the rules themselves, not in named sets.
//
// The egress proxy checks the addresses that it dials, but cannot see where the
// host's DNAT then sends them. The chain "translated" checks that. Each port has
// its own jump, because nft 1.0.6 lists a set of them in a form that it cannot load.
//
// The set "unanswered" has the links whose queries found no resolver: see LostQueries.
var rules = template.Must(template.New("nft").Parse(`
table inet {{.Table}}
delete table inet {{.Table}}
table inet {{.Table}} {
	set open {
		type ifname;
	}
	set away {
		type ipv4_addr;
	}
	map policies {
		type ifname : verdict;
	}
	set intercepted {
		type ifname;
	}
	set proxied {
		type ifname;
	}
	set unanswered {
		type iface_index; flags dynamic, timeout; timeout 1d;
	}
	chain dns {
		type nat hook prerouting priority -110; policy accept;
		iifname "{{.Links}}*" ip daddr {{.Resolver}} meta l4proto { tcp, udp } th dport 53 redirect to :{{.Port}}
		iifname @intercepted meta nfproto ipv4 meta l4proto { tcp, udp } th dport 53 redirect to :{{.Port}}
	}
	chain web {
		type nat hook prerouting priority -109; policy accept;
		iifname @proxied tcp dport { 80, 443 } ip daddr != { {{.Never}} } fib daddr type unicast redirect to :{{.ProxyPort}}
	}
	chain from {
		type filter hook prerouting priority 10; policy accept;
		iifname "{{.Links}}*" jump shut
	}
	chain shut {
		fib saddr . iif oif missing drop
		ct direction reply ip daddr != {{.Gateway}} fib daddr type != local drop
		ct state established,related ` + admit + `
		ip daddr != {{.Gateway}} ip daddr { {{.Never}} } goto refuse
		{{with .Plane}}meta l4proto { tcp, udp } ip daddr . th dport { {{.}} } goto refuse{{end}}
		{{with .Control}}ip daddr { {{$.Private}} } meta l4proto { tcp, udp } th dport { {{.}} } goto refuse{{end}}
		iifname vmap @policies
		ip daddr {{.Gateway}} meta l4proto { tcp, udp } th dport {{.Port}} update @unanswered { iif }
		goto refuse
	}
	chain refuse {
		meta l4proto tcp meta pkttype set host reject with tcp reset
		meta pkttype set host reject with icmpx type admin-prohibited
	}
	chain budget {
	}
	chain to {
		type filter hook forward priority 0; policy accept;
		iifname "{{.Links}}*" tcp flags & (syn | rst) == syn tcp option maxseg size set rt mtu
		oifname "{{.Links}}*" tcp flags & (syn | rst) == syn tcp option maxseg size set rt mtu
		oifname "{{.Links}}*" ct state established,related meta priority set {{.Admitted}} accept
		oifname "{{.Links}}*" drop
		iifname @open accept
		iifname "{{.Links}}*" drop
	}
	chain proxy {
		type filter hook output priority 10; policy accept;
		ct state new ct status dnat {{.ProxyOwner}} meta l4proto tcp ct original proto-dst 80 jump translated
		ct state new ct status dnat {{.ProxyOwner}} meta l4proto tcp ct original proto-dst 443 jump translated
	}
	chain closed {
		type filter hook output priority 11; policy accept;
		oifname "{{.Links}}*" icmp type destination-unreachable icmp code port-unreachable update @unanswered { oif }
		oifname "{{.Links}}*" tcp sport {{.Port}} tcp flags & rst == rst update @unanswered { oif }
	}
	chain translated {
		ip daddr { {{.Never}} } reject with tcp reset
		fib daddr type != unicast reject with tcp reset
		ip daddr { {{.Private}} } ct original ip daddr != { {{.Private}} } reject with tcp reset
		{{with .Plane}}ip daddr . tcp dport { {{.}} } reject with tcp reset{{end}}
		{{with .Control}}ip daddr { {{$.Private}} } tcp dport { {{.}} } reject with tcp reset{{end}}
	}
	chain out {
		type nat hook postrouting priority srcnat; policy accept;
		ip saddr @away oifname != "{{.Links}}*" masquerade
	}
}
`))

// Open installs the firewall rules, which deny all egress by default. It removes
// every policy, so those of running sandboxes must be permitted again. No policy
// can allow the control plane's addresses, given in plane.
func (p *Pool) Open(ctx context.Context, plane ...netip.AddrPort) error {
	ports := make([]string, len(p.control))
	for i, port := range p.control {
		ports[i] = strconv.Itoa(int(port))
	}
	var endpoints []string
	for _, a := range plane {
		if endpoint := fmt.Sprintf("%s . %d", a.Addr().Unmap(), a.Port()); a.Addr().Unmap().Is4() && !slices.Contains(endpoints, endpoint) {
			endpoints = append(endpoints, endpoint)
		}
	}
	var script bytes.Buffer
	params := map[string]string{"Table": p.table(), "Links": p.prefix(), "Never": formatSet(append(slices.Clone(outbound.Blocked), p.subnet)), "Private": formatSet(outbound.Intranets), "Control": strings.Join(ports, ", "), "Plane": strings.Join(endpoints, ", ")}
	params["Resolver"], params["Port"], params["ProxyPort"] = ResolverIP, strconv.Itoa(resolverPort), strconv.Itoa(proxyPort)
	params["Gateway"], params["Admitted"] = p.Gateway().String(), fmt.Sprintf("%x:%x", admittedPriority>>16, admittedPriority&0xffff)
	params["ProxyOwner"] = fmt.Sprintf("meta skuid %d meta skgid %d", ProxyUID, ProxyGID)
	if err := rules.Execute(&script, params); err != nil {
		return err
	}
	p.base = script.String()
	_, mtu := uplink()
	p.mtu.Store(mtu)
	p.watch.close()
	p.unansweredBefore = p.unanswered()
	var err error
	if p.watch, err = watchTable(p.table()); err == nil {
		err = p.nft(ctx, &script, "-f", "-")
	}
	// Running sandboxes need the barrier most when the rules cannot be loaded.
	if err := errors.Join(err, p.secureLinks()); err != nil {
		p.watch.close()
		return err
	}
	p.startEvents(ctx)
	p.budget.size.Store(0) // the script emptied the chain
	_ = p.checkBudget(ctx) // GuardConntrack retries and reports it; sandboxes without egress do not need it
	return nil
}

// Close removes the rules, and spares that were released after KeepSpares ended.
func (p *Pool) Close(ctx context.Context) error {
	p.watch.close()
	p.packets.close()
	script := fmt.Sprintf("table inet %[1]s\ndelete table inet %[1]s\n", p.table()) // it may be gone already
	return errors.Join(p.dropSpares(anySpare), p.nft(ctx, strings.NewReader(script), "-f", "-"))
}

// nftTimeout bounds one run of nft.
const nftTimeout = time.Minute

// nft changes the rules, one change at a time. A change that has started is finished
// even if ctx ends: nft might be killed after its commit, and the watch would then
// take that commit for another program's.
func (p *Pool) nft(ctx context.Context, in io.Reader, args ...string) error {
	p.changing.Lock()
	defer p.changing.Unlock()
	if err := ctx.Err(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), nftTimeout)
	defer cancel()
	c := child.Command(ctx, "nft", args...)
	c.Stdin, c.WaitDelay = in, time.Second
	return p.watch.transaction(func() error {
		if out, err := c.CombinedOutput(); err != nil {
			return fmt.Errorf("nft %s: %w: %.2000s", strings.Join(args, " "), err, bytes.TrimSpace(out))
		}
		return nil
	})
}
