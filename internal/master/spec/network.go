package spec

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

// MaxPorts bounds the exposed ports of a sandbox.
const MaxPorts = 64

const GuestPort = 49983 // always exposed, and exempt from MaxPorts

// NoPorts is the list of a sandbox that exposes nothing. An empty list exposes every port, as E2B's clients expect.
var NoPorts = []int32{GuestPort}

// HostPorts returns the list for a sandbox's host. The proxy alone enforces NoPorts, because a host of 0.6.0 would
// also refuse forwards to the ports that a list lacks.
func HostPorts(ports []int32) []int32 {
	if slices.Equal(ports, NoPorts) {
		return nil
	}
	return ports
}

// NormalizeNetwork validates a network policy given under its current name or as CubeSandbox's
// cubevs_context, and returns its canonical form.
func NormalizeNetwork(current, old *client.NetworkConfig) (one, none *client.NetworkConfig, err error) {
	if current != nil && old != nil {
		return nil, nil, fault.New(fault.InvalidInput, "cube_network_config and cubevs_context name the same field: set only one")
	}
	one, err = netpolicy.Normalize(cmp.Or(current, old))
	return one, nil, err
}

// MergePorts joins the ports of a template, an annotation and a request.
func MergePorts(stored StoredTemplate, all map[string]string, requested []int32) (ports []int32, err error) {
	more, err := ParsePorts(all[client.AnnotationPorts])
	if err != nil {
		return nil, err
	}
	for _, port := range slices.Concat(stored.ExposedPorts, more) {
		if port < 1 || port > 65535 || len(ports) == MaxPorts {
			return nil, fault.New(fault.InvalidInput, "%s %.128q: at most %d ports, each 1 to 65535",
				client.AnnotationPorts, all[client.AnnotationPorts], MaxPorts)
		}
		if n := int32(port); !slices.Contains(ports, n) { // The port was checked to be 1 to 65535.
			ports = append(ports, n)
		}
	}
	for _, port := range requested {
		if slices.Contains(ports, port) {
			continue
		}
		if port < 1 || port > 65535 || len(ports) == MaxPorts {
			return nil, fault.New(fault.InvalidInput, "exposed_ports %d: at most %d ports including the template's, each 1 to 65535",
				port, MaxPorts)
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
			return nil, fault.New(fault.InvalidInput, "%s %.128q: separate ports with colons, as in 80:443", client.AnnotationPorts, list)
		}
		ports = append(ports, p)
	}
	return ports, nil
}

// checkNoInjections keeps rules out of templates and builds. In a shared template, they would
// choose where other tenants' secrets go.
func checkNoInjections(c *client.NetworkConfig) error {
	if len(netpolicy.Injections(c)) > 0 {
		return fault.New(fault.Unsupported, "templates and builds cannot have injection rules: give them when you create a sandbox")
	}
	return nil
}
