package spec

import (
	"encoding/json"

	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// maxRecordBytes keeps a record from making a call to a host too large.
const maxRecordBytes = 256 << 10

// Record is the part of the row of a sandbox or snapshot that its host cannot derive. The host stores
// it, so that the row can be recovered. It is a stored format.
type Record struct {
	Tenant   string          `json:"tenant,omitempty"`
	Name     string          `json:"name,omitempty"`
	Request  json.RawMessage `json:"request,omitempty"`
	Network  json.RawMessage `json:"network,omitempty"`
	Revision int64           `json:"revision,omitempty"` // of Network
	Public   bool            `json:"public,omitempty"`   // the proxy needs no traffic token
}

// SandboxRecord returns the record of a sandbox.
func SandboxRecord(s sandbox.Sandbox) Record {
	return Record{
		Tenant: s.Tenant, Name: s.Name, Request: s.Request, Network: s.Lifecycle.Network,
		Revision: s.Lifecycle.Revision, Public: s.Lifecycle.TrafficToken == "",
	}
}

// SnapshotRecord returns the record of a snapshot.
func SnapshotRecord(n sandbox.Snapshot) Record {
	return Record{Tenant: n.Tenant, Name: n.Name, Request: n.Request}
}

// DropInjections removes the injection rules from the request, and forgets a policy that has any.
func (r *Record) DropInjections() {
	var request StoredSnapshot // This type includes a sandbox's request.
	if json.Unmarshal(r.Request, &request) == nil {
		request.DropInjections()
		r.Request, _ = json.Marshal(request) // What came from JSON always encodes.
	}
	var n StoredNetwork
	if len(r.Network) > 0 && (json.Unmarshal(r.Network, &n) != nil || len(netpolicy.Injections(n.Config)) > 0) {
		r.Network = nil
		r.Revision = 0
	}
}

// Encode returns the stored form of r. Of a very large record it keeps the owner and the name.
func (r Record) Encode() []byte {
	b, err := json.Marshal(r)
	if err != nil || len(b) > maxRecordBytes {
		return Record{Tenant: r.Tenant, Name: r.Name}.Encode()
	}
	return b
}
