// Package firewallcheck finds the chains of other programs that drop sandbox traffic.
// A packet must pass every netfilter table, so Paddock's own rules cannot
// override them. The package reads the host's rules and walks sample packets
// through them; it sends nothing and changes nothing.
package firewallcheck

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Path describes how a sandbox is connected.
type Path struct {
	Link, Uplink             string // interface names
	Sandbox, Gateway, Remote netip.Addr
	ResolverPort, ProxyPort  int
}

// Traffic is a kind of packets that sandboxes need.
type Traffic string

// Only Replies is needed by every sandbox.
const (
	Egress  Traffic = "outgoing connections"
	DNS     Traffic = "DNS queries"
	Proxied Traffic = "connections to the egress proxy"
	Replies Traffic = "replies to the cubelet"
)

// Block is a chain that drops traffic, and the shell commands that let it pass.
type Block struct {
	Firewall string // Docker, ufw, firewalld, iptables or nftables
	Chain    string // with its table
	Traffic  Traffic
	Commands []string
}

// Describe returns a one-line summary of blocks.
func Describe(blocks []Block) string {
	parts := make([]string, len(blocks))
	for i, b := range blocks {
		parts[i] = fmt.Sprintf("%s drops the sandboxes' %s (%s)", b.Firewall, b.Traffic, b.Chain)
	}
	return strings.Join(parts, "; ")
}

// Commands returns the commands that remove all blocks, each once.
func Commands(blocks []Block) (all []string) {
	for _, b := range blocks {
		for _, c := range b.Commands {
			if !slices.Contains(all, c) {
				all = append(all, c)
			}
		}
	}
	return all
}

// Check returns the blocks in the current network namespace. With an error, it
// still returns those in the rules that it could read.
func Check(ctx context.Context, path Path) (blocks []Block, err error) {
	tables, iptablesErr := readIptables(ctx)
	native, nftErr := readNftables(ctx, tables)
	for _, t := range append(tables, native...) {
		for _, name := range slices.Sorted(maps.Keys(t.chains)) {
			blocks = append(blocks, t.blocks(name, path)...)
		}
	}
	return blocks, errors.Join(iptablesErr, nftErr)
}

type table struct {
	family, name string
	program      string // the iptables command that edits it; empty for nft
	legacy       bool
	chains       map[string]*chain
}

type chain struct {
	hook  string // set for base chains
	drops bool   // the chain's policy is drop
	rules []rule
}

// rule has nftables' verdicts; a reject is a drop.
type rule struct {
	conditions      []condition
	verdict, target string
}

// condition holds if a packet's field matches one of the values. It never holds
// for a field that packets lack, such as a rate limit or a mark.
type condition struct {
	field  string
	negate bool
	values []string
}

// packet maps nftables field names to values.
type packet map[string]string

func (c condition) holds(p packet) bool {
	have, known := p[c.field]
	return known && c.negate != slices.ContainsFunc(c.values, func(pattern string) bool { return matches(pattern, have) })
}

// matches compares with a literal, a name with a final *, a network or a range of ports.
func matches(pattern, have string) bool {
	if prefix, ok := strings.CutSuffix(pattern, "*"); ok {
		return strings.HasPrefix(have, prefix)
	}
	if network, err := netip.ParsePrefix(pattern); err == nil {
		ip, err := netip.ParseAddr(have)
		return err == nil && network.Contains(ip)
	}
	var low, high int
	if _, err := fmt.Sscanf(pattern, "%d:%d", &low, &high); err == nil {
		port, err := strconv.Atoi(have)
		return err == nil && low <= port && port <= high
	}
	return pattern == have
}

type sample struct {
	traffic Traffic
	packet  packet
}

// samples returns the packets that must pass a hook.
func samples(hook string, path Path) []sample {
	const clientPort = "40000"
	sandbox, remote, resolver := path.Sandbox.String(), path.Remote.String(), strconv.Itoa(path.ResolverPort)
	with := func(base, changes packet) packet {
		p := maps.Clone(base)
		maps.Copy(p, changes)
		return p
	}
	out := packet{
		"nfproto": "ipv4", "l4proto": "tcp", "pkttype": "host", "state": "new", "status": "", "daddr type": "unicast",
		"iifname": path.Link, "oifname": path.Uplink, "saddr": sandbox, "daddr": remote, "sport": clientPort, "dport": "443",
	}
	in := with(out, packet{"oifname": "", "daddr": path.Gateway.String(), "daddr type": "local"})
	switch hook {
	case "forward":
		return []sample{
			{Egress, out},
			{Egress, with(out, packet{"state": "established", "status": "snat"})},
			{Egress, with(out, packet{
				"state": "established", "status": "snat", "iifname": path.Uplink, "oifname": path.Link,
				"saddr": remote, "daddr": sandbox, "sport": "443", "dport": clientPort,
			})},
		}
	case "input":
		return []sample{
			{DNS, with(in, packet{"status": "dnat", "dport": resolver, "l4proto": "udp"})},
			{DNS, with(in, packet{"status": "dnat", "dport": resolver})},
			{Proxied, with(in, packet{"status": "dnat", "dport": strconv.Itoa(path.ProxyPort)})},
			{Replies, with(in, packet{"state": "established", "sport": "49983", "dport": clientPort})},
		}
	}
	return nil
}

// blocks returns what the base chain of that name drops.
func (t *table) blocks(name string, path Path) (blocks []Block) {
	base := t.chains[name]
	for _, s := range samples(base.hook, path) {
		verdict, at := t.walk(name, s.packet, 0)
		if verdict == "" && base.drops {
			verdict, at = "drop", name
		}
		if verdict == "drop" && !slices.ContainsFunc(blocks, func(b Block) bool { return b.Traffic == s.traffic }) {
			b := Block{Traffic: s.traffic, Chain: fmt.Sprintf("chain %s of table %s %s", at, t.family, t.name)}
			if t.legacy {
				b.Chain = fmt.Sprintf("chain %s of legacy table %s", at, t.name)
			}
			b.Firewall, b.Commands = t.remedy(name, at, s.traffic, s.packet["dport"])
			blocks = append(blocks, b)
		}
	}
	return blocks
}

// maxDepth is far above the kernel's limit on nested jumps.
const maxDepth = 64

// walk returns accept or drop with the chain that decided, or nothing if the
// packet returns from the chain.
func (t *table) walk(name string, p packet, depth int) (verdict, at string) {
	c := t.chains[name]
	if c == nil || depth > maxDepth {
		return "", ""
	}
	for _, r := range c.rules {
		if slices.ContainsFunc(r.conditions, func(c condition) bool { return !c.holds(p) }) {
			continue
		}
		switch r.verdict {
		case "accept", "drop":
			return r.verdict, name
		case "return":
			return "", ""
		case "jump", "goto":
			if verdict, at = t.walk(r.target, p, depth+1); verdict != "" || r.verdict == "goto" {
				return verdict, at
			}
		}
	}
	return "", ""
}

func output(ctx context.Context, name string, args ...string) ([]byte, error) {
	var stderr bytes.Buffer
	c := exec.CommandContext(ctx, name, args...)
	c.Stderr, c.WaitDelay = &stderr, time.Second
	out, err := c.Output()
	if err != nil {
		return out, fmt.Errorf("%s: %w: %.200s", strings.Join(c.Args, " "), err, bytes.TrimSpace(stderr.Bytes()))
	}
	return out, nil
}
