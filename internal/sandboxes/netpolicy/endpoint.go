package netpolicy

import (
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
)

// Endpoint is an entry of the form NAME:PORT, which allows one TCP port of a domain.
type Endpoint struct {
	Name Domain `json:"name"`
	Port uint16 `json:"port"`
}

func (e Endpoint) String() string { return string(e.Name) + ":" + strconv.Itoa(int(e.Port)) }

// ParseEndpoint reads NAME:PORT. The port cannot be 53, which leads to the sandbox's resolver.
func ParseEndpoint(s string) (e Endpoint, ok bool) {
	host, digits, _ := strings.Cut(s, ":")
	name, ok := ParseDomain(host)
	port, err := strconv.ParseUint(digits, 10, 16)
	return Endpoint{name, uint16(port)}, ok && err == nil && port != 0 && port != 53
}

// PortsOf returns the ports that AllowPorts opens for name. A port makes an entry more specific than a denial of the same domain.
func (p Policy) PortsOf(name Domain) (ports []uint16) {
	denied := name.bestMatch(p.DenyNames...)
	for _, e := range p.AllowPorts {
		if name.bestMatch(e.Name) >= max(denied, 1) {
			ports = append(ports, e.Port)
		}
	}
	return ports
}

// Lists reports whether the allow list opens name, either without a port or with this one.
func (p Policy) Lists(name Domain, port uint16) bool {
	return p.ListsName(name) || slices.Contains(p.PortsOf(name), port)
}

// ListsEndpoint is Lists for text of the form NAME:PORT.
func (p Policy) ListsEndpoint(s string) bool {
	e, ok := ParseEndpoint(s)
	return p.ListsName(e.Name) || ok && p.Lists(e.Name, e.Port)
}

// malformedEntry explains why s is no entry of the list in field.
func malformedEntry(field, s string) error {
	problem, remedy := "must be an address, a network such as 192.0.2.0/24, or a domain such as *.example.com", ""
	host, port, _ := net.SplitHostPort(s) // empty if it has no port
	_, named := ParseDomain(host)
	_, numeric := parseNetwork(host)
	switch {
	case strings.Contains(s, "://") || strings.ContainsAny(s, "@?"): // it may hold a password
		return &fault.Error{Code: fault.InvalidInput, Message: field + " has a URL or a user name: each entry " + problem, Remedy: "write only the host, as in example.com; to allow one port, write db.example.com:5432"}
	case (named || numeric) && field != "allowOut":
		problem, remedy = "a denied destination cannot have a port", "deny it without the port, and allow the ports that you need as NAME:PORT"
	case numeric:
		problem, remedy = "an address cannot have a port", "allow the address, which opens all of its ports, or a name with the port"
	case named && port == "53":
		problem, remedy = "port 53 leads to the sandbox's resolver", "to use another name server, create the sandbox with --dns"
	case named:
		problem, remedy = "the port must be one number from 1 to 65535", "write an entry for each TCP port, as in db.example.com:5432"
	}
	return &fault.Error{Code: fault.InvalidInput, Message: field + " " + strconv.Quote(fault.Clip(s, maxDomain)) + ": " + problem, Remedy: remedy}
}
