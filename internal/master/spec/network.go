package spec

import (
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/hostpb"
	"github.com/paddock-dev/paddock/internal/sandbox"
)

const maxOut = 256 // entries of allowOut and of denyOut

const maxMask = 253

// hostMask is a host as requests name it.
var hostMask = regexp.MustCompile(`^[A-Za-z0-9_-]+(\.[A-Za-z0-9_-]+)*(:[0-9]{1,5})?$`)

// MaxPorts bounds the exposed ports of a sandbox.
const MaxPorts = 64

const GuestPort = 49983 // always exposed, counts against nobody

// NormalizeNetwork returns the policy of a request, which older tools call otherwise,
// in its only form.
func NormalizeNetwork(now, old *cubeapi.NetworkConfig) (one, none *cubeapi.NetworkConfig, err error) {
	if now != nil && old != nil {
		return nil, nil, fault.New(fault.InvalidInput, "cube_network_config and cubevs_context: they are two names of one field")
	}
	if now == nil {
		now = old
	}
	if now == nil {
		return nil, nil, nil
	}
	c := *now
	switch {
	case len(c.Rules) > 0:
		return nil, nil, fault.New(fault.Unsupported, "cube_network_config.rules: requests are not looked into; allow or deny addresses or domains")
	case len(c.MaskRequestHost) > maxMask || !hostMask.MatchString(strings.ReplaceAll(c.MaskRequestHost, "${PORT}", "1")) && c.MaskRequestHost != "":
		return nil, nil, fault.New(fault.InvalidInput, "cube_network_config.maskRequestHost %.300q: must be a host, with a port or without; ${PORT} is the port of the sandbox", c.MaskRequestHost)
	}
	if c.AllowOut, err = networks("allowOut", c.AllowOut); err != nil {
		return nil, nil, err
	}
	for _, a := range c.AllowOut {
		if p, ok := network(a); ok && unreachable(p) {
			return nil, nil, fault.New(fault.InvalidInput, "allowOut %s: no sandbox reaches its host's own, link-local or multicast addresses", a)
		}
	}
	c.DenyOut, err = networks("denyOut", c.DenyOut)
	return &c, nil, err
}

// unreachable reports whether no policy opens p: see network.Policy.
func unreachable(p netip.Prefix) bool {
	a := p.Addr()
	first := a.As4()[0]
	return p.Bits() >= 8 && first == 0 || a.IsLoopback() || p.Bits() >= 16 && a.IsLinkLocalUnicast() || p.Bits() >= 3 && first >= 224
}

// networks reads domains, and addresses and networks of IPv4. Sandboxes have no other, so
// IPv6 is denied already, and cannot be allowed.
func networks(field string, list []string) (all []string, err error) {
	if len(list) > maxOut {
		return nil, fault.New(fault.InvalidInput, "%s has %d entries, at most %d", field, len(list), maxOut)
	}
	for _, s := range list {
		p, ok := network(s)
		name, named := sandbox.ParseDomain(s)
		switch {
		case named:
			all = append(all, string(name))
		case !ok:
			return nil, fault.New(fault.InvalidInput, "%s %.253q: must be an address, a network such as 192.0.2.0/24, or a domain such as *.example.com", field, s)
		case p.Addr().Is4():
			all = append(all, p.Masked().String())
		case field == "allowOut":
			return nil, fault.New(fault.Unsupported, "allowOut %s: sandboxes have no IPv6", s)
		}
	}
	return all, nil
}

func network(s string) (netip.Prefix, bool) {
	if a, err := netip.ParseAddr(s); err == nil && a.Zone() == "" {
		a = a.Unmap()
		return netip.PrefixFrom(a, a.BitLen()), true
	}
	p, err := netip.ParsePrefix(s)
	return p, err == nil && !p.Addr().Is4In6()
}

// Egress lays a request's policy over its template's: the internet as the
// request says if it does, the lists together.
func Egress(t, r *cubeapi.NetworkConfig) *hostpb.Egress {
	e := &hostpb.Egress{}
	for _, c := range []*cubeapi.NetworkConfig{t, r} {
		if c == nil {
			continue
		}
		if c.AllowInternetAccess != nil {
			e.Internet = *c.AllowInternetAccess
		}
		e.Allow, e.AllowNames = sortOut(e.GetAllow(), e.GetAllowNames(), c.AllowOut)
		e.Deny, e.DenyNames = sortOut(e.GetDeny(), e.GetDenyNames(), c.DenyOut)
	}
	if !e.GetInternet() && len(e.GetAllow())+len(e.GetAllowNames()) == 0 {
		return nil // nothing: whatever is denied is denied already
	}
	return e
}

// sortOut appends each of the checked entries to nets or to names.
func sortOut(nets, names, entries []string) (allNets, allNames []string) {
	for _, s := range entries {
		if _, ok := network(s); ok {
			nets = append(nets, s)
		} else {
			names = append(names, s)
		}
	}
	return nets, names
}

// MergePorts joins the ports of a template, an annotation and a request.
func MergePorts(kept StoredTemplate, all map[string]string, asked []int32) (ports []int32, err error) {
	more, err := ParsePorts(all[cubeapi.AnnotationPorts])
	if err != nil {
		return nil, err
	}
	for _, port := range slices.Concat(kept.ExposedPorts, more) {
		if port < 1 || port > 65535 || len(ports) == MaxPorts {
			return nil, fault.New(fault.InvalidInput, "%s %.128q: at most %d ports of 1 to 65535", cubeapi.AnnotationPorts, all[cubeapi.AnnotationPorts], MaxPorts)
		}
		if n := int32(port); !slices.Contains(ports, n) { //nolint:gosec // checked: 1 to 65535
			ports = append(ports, n)
		}
	}
	for _, port := range asked {
		if slices.Contains(ports, port) {
			continue
		}
		if port < 1 || port > 65535 || len(ports) == MaxPorts {
			return nil, fault.New(fault.InvalidInput, "exposed_ports %d: at most %d ports of 1 to 65535, including the template's", port, MaxPorts)
		}
		ports = append(ports, port)
	}
	return ports, nil
}

// ParsePorts parses a colon-separated list of ports.
func ParsePorts(list string) (ports []int, err error) {
	for _, s := range strings.FieldsFunc(list, func(r rune) bool { return r == ':' }) {
		p, err := strconv.Atoi(s)
		if err != nil {
			return nil, fault.New(fault.InvalidInput, "%s %.128q: ports are joined by colons, such as 80:443", cubeapi.AnnotationPorts, list)
		}
		ports = append(ports, p)
	}
	return ports, nil
}
