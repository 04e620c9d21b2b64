package hostpolicy

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

// Resolver is the DNS configuration that a sandbox requested.
type Resolver struct {
	Servers  []string `json:"servers,omitempty"`
	Searches []string `json:"searches,omitempty"`
	Options  []string `json:"options,omitempty"`
}

// WithNameServers returns the egress policy with the name servers of r and those in the file
// hostConf. A nil policy denies everything.
func WithNameServers(egress *netpolicy.Policy, r *Resolver, hostConf string) netpolicy.Policy {
	if egress == nil {
		return netpolicy.Policy{}
	}
	policy := *egress
	policy.DNS.HostServers = NameServers(hostConf)
	if r != nil {
		for _, s := range r.Servers {
			ip, _ := netip.ParseAddr(s) // an invalid address is never queried
			policy.DNS.Servers = append(policy.DNS.Servers, ip)
		}
	}
	return policy
}

// ParseResolver converts and validates a DNS configuration.
func ParseResolver(r *hostpb.Resolver) (*Resolver, error) {
	if r == nil {
		return nil, nil // nil selects the defaults
	}
	for _, s := range slices.Concat(r.GetServers(), r.GetSearches(), r.GetOptions()) {
		if s == "" || strings.ContainsAny(s, " \t\r\n\x00") {
			return nil, fault.New(fault.InvalidInput, "resolver: %.64q must not be empty or contain whitespace or NUL", s)
		}
	}
	return &Resolver{Servers: r.GetServers(), Searches: r.GetSearches(), Options: r.GetOptions()}, nil
}

// ResolvConf returns a sandbox's /etc/resolv.conf. It lists the cubelet's DNS proxy if the policy
// requires it, otherwise the requested servers, otherwise the servers in hostConf that the policy
// allows. With no server, it makes lookups fail quickly.
func ResolvConf(egress *netpolicy.Policy, requested *Resolver, hostConf string) string {
	r := Resolver{}
	if requested != nil {
		r = *requested
	}
	if policy := WithNameServers(egress, requested, hostConf); policy.UsesResolver() {
		r.Servers = []string{network.ResolverIP}
	} else if len(r.Servers) == 0 {
		for _, ip := range policy.DNS.HostServers {
			if policy.Reaches(ip) {
				r.Servers = append(r.Servers, ip.String())
			}
		}
	}
	var b strings.Builder
	for _, s := range r.Servers {
		b.WriteString("nameserver " + s + "\n")
	}
	if len(r.Servers) == 0 {
		// The first is the resolver libraries' default. The second rejects each query, and puts it in the egress log.
		b.WriteString("# This sandbox reaches no name server.\nnameserver 127.0.0.1\nnameserver " + network.ResolverIP + "\n")
		r.Options = []string{"attempts:1", "timeout:1"}
	}
	if len(r.Searches) > 0 {
		b.WriteString("search " + strings.Join(r.Searches, " ") + "\n")
	}
	if len(r.Options) > 0 {
		b.WriteString("options " + strings.Join(r.Options, " ") + "\n")
	}
	return b.String()
}

// NameServers returns the name servers in a resolv.conf file.
func NameServers(hostConf string) (servers []netip.Addr) {
	b, err := textfile.ReadFile(hostConf)
	if err != nil {
		return nil // start the sandbox without DNS rather than fail
	}
	for line := range strings.Lines(string(b)) {
		f := strings.Fields(line)
		if len(f) < 2 || f[0] != "nameserver" {
			continue
		}
		if ip, err := netip.ParseAddr(f[1]); err == nil {
			servers = append(servers, ip)
		}
	}
	return servers
}
