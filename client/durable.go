package client

import (
	"context"
	"net/http"
)

// Values of [Durability.Status].
const (
	DurableStored   = "DURABLE"  // the object store has the latest state
	DurableOutdated = "OUTDATED" // it has an earlier state, which is used only on request
	DurablePending  = "PENDING"  // the first upload has started
	DurableFailed   = "FAILED"   // it has no usable copy; see Reason
)

// Durability describes the copy of a sandbox, snapshot or volume in the object
// store, which survives the loss of its host.
type Durability struct {
	Status      string `json:"status"`                 // DurableStored for the latest state, DurableOutdated for an earlier one, DurablePending or DurableFailed
	AsOf        string `json:"as_of,omitempty"`        // when the copied state was saved
	StoredBytes int64  `json:"stored_bytes,omitempty"` // size before compression; counts against the storage quota, except what it shares with the copies of its sandbox and snapshots
	Memory      bool   `json:"memory,omitempty"`       // the copy includes memory
	Reason      string `json:"reason,omitempty"`       // why the latest state is not durable
}

// SnapshotPersistRequest makes a snapshot durable.
type SnapshotPersistRequest struct {
	RequestID  string `json:"requestID"`                  // returned in the response, to identify the request
	SnapshotID string `json:"snapshot_id" api:"required"` // the snapshot's ID or name
}

// PersistSnapshot returns when a snapshot is in the object store. After
// "not_durable" the snapshot is still usable on its host.
func (c *Client) PersistSnapshot(ctx context.Context, id string) (*Snapshot, error) {
	resp, err := callFor[SnapshotResponse](ctx, c, http.MethodPost, "/cube/snapshot/persist", SnapshotPersistRequest{SnapshotID: id})
	return resp.Snapshot, err
}

// VolumeRequest names the volume to persist or restore.
type VolumeRequest struct {
	RequestID string `json:"requestID"`           // returned in the response, to identify the request
	Name      string `json:"name" api:"required"` // the volume's name
}

// PersistVolume returns when a volume is in the object store. It fails with
// "volume_in_use" while a sandbox holds the volume.
func (c *Client) PersistVolume(ctx context.Context, name string) (*NamedVolume, error) {
	resp, err := callFor[VolumeResponse](ctx, c, http.MethodPost, "/cube/volume/persist", VolumeRequest{Name: name})
	return resp.Volume, err
}

// RestoreVolume makes a lost volume available with the contents of its outdated
// copy. It gives up all later writes, even if the volume's host returns.
func (c *Client) RestoreVolume(ctx context.Context, name string) (*NamedVolume, error) {
	resp, err := callFor[VolumeResponse](ctx, c, http.MethodPost, "/cube/volume/restore", VolumeRequest{Name: name})
	return resp.Volume, err
}
