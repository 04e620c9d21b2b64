package spec

import (
	"encoding/json"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/containerlink"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// StoredNetwork is a sandbox's network policy as stored in its row.
type StoredNetwork struct {
	Config *client.NetworkConfig `json:"config,omitempty"` // merged with the template's
	Ports  []int32               `json:"ports,omitempty"`
	Egress json.RawMessage       `json:"egress,omitempty"` // as sent to the host
}

// DecodeNetwork returns the stored network of a sandbox, or the zero value if it has
// none.
func DecodeNetwork(s sandbox.Sandbox) (n StoredNetwork, err error) {
	if len(s.Lifecycle.Network) == 0 {
		return n, nil
	}
	if err := json.Unmarshal(s.Lifecycle.Network, &n); err != nil {
		return n, fault.Wrap(fault.Internal, err, "stored network of sandbox %s", s.ID)
	}
	return n, nil
}

// EncodeNetwork returns the stored form of a sandbox's network.
func EncodeNetwork(c *client.NetworkConfig, e *hostpb.Egress, ports []int32) ([]byte, error) {
	n := StoredNetwork{Config: c, Ports: ports}
	if e != nil {
		var err error
		if n.Egress, err = protojson.Marshal(e); err != nil {
			return nil, fault.Wrap(fault.Internal, err, "egress")
		}
	}
	return json.Marshal(n)
}

// DecodeEgress returns the egress policy for the host, or nil if there is none.
func (n StoredNetwork) DecodeEgress() (*hostpb.Egress, error) {
	if len(n.Egress) == 0 {
		return nil, nil
	}
	e := &hostpb.Egress{}
	if err := protojson.Unmarshal(n.Egress, e); err != nil {
		return nil, fault.Wrap(fault.Internal, err, "stored egress")
	}
	return e, nil
}

// StoredSnapshot is what a snapshot stores of its sandbox: the create request with the current
// timeout settings, and the network as updates have left it. Older snapshots lack the latter.
type StoredSnapshot struct {
	client.SandboxCreateRequest
	Current *StoredNetwork `json:"current_network,omitempty"`
	Size    Size           `json:"current_size,omitzero"` // see WithSize
}

// Policy returns the latest network policy that the snapshot records.
func (s *StoredSnapshot) Policy() *client.NetworkConfig {
	if s.Current != nil {
		return s.Current.Config
	}
	return s.Network
}

// DropInjections removes the injection rules. For a new owner, they would send its secrets to
// domains that another tenant chose.
func (s *StoredSnapshot) DropInjections() {
	s.Network = netpolicy.WithoutInjections(s.Network)
	if s.Current != nil {
		s.Current.Config = netpolicy.WithoutInjections(s.Current.Config)
	}
}

// DecodeSnapshot returns what a snapshot stores of its sandbox.
func DecodeSnapshot(n sandbox.Snapshot) (was StoredSnapshot, err error) {
	if err := json.Unmarshal(n.Request, &was); err != nil {
		return was, fault.Wrap(fault.Internal, err, "stored request of snapshot %s", n.ID)
	}
	return was, nil
}

// EncodeSnapshot returns the StoredSnapshot of a sandbox as JSON.
func EncodeSnapshot(s sandbox.Sandbox) ([]byte, error) {
	var r StoredSnapshot
	l := s.Lifecycle
	err := json.Unmarshal(s.Request, &r.SandboxCreateRequest)
	if err == nil && len(l.Network) > 0 {
		err = json.Unmarshal(l.Network, &r.Current)
	}
	if err != nil {
		return nil, fault.Wrap(fault.Internal, err, "stored request of sandbox %s", s.ID)
	}
	r.Timeout = nil
	r.OnTimeout = string(l.OnTimeout)
	r.AutoResume = l.AutoResume
	if l.Timeout > 0 && !r.Throwaway && s.Metadata[containerlink.Label] == "" { // Nobody would renew the short timeout of these.
		r.Timeout = new(client.Seconds(l.Timeout))
	}
	return json.Marshal(r)
}

// StoredTemplate is a build request as stored. It has no credentials; Private records that it had
// some.
type StoredTemplate struct {
	client.FromImageRequest
	Private bool `json:"private,omitempty"`

	// Set for a build from a Dockerfile.
	HadSecrets bool   `json:"had_secrets,omitempty"`
	Submitted  string `json:"submitted,omitempty"` // digest of the stored request before the build added settings to it

	// Set for a template created from an artifact.
	ArtifactID string            `json:"artifact_id,omitempty"`
	Labels     map[string]string `json:"labels,omitempty"`
	Claims     map[string]string `json:"-"` // the request's claims about its artifact
}

// DecodeTemplate decodes the stored request of a template or job.
func DecodeTemplate(stored []byte) (StoredTemplate, error) {
	var k StoredTemplate
	if err := json.Unmarshal(stored, &k); err != nil {
		return k, fault.Wrap(fault.Internal, err, "stored request")
	}
	return k, nil
}
