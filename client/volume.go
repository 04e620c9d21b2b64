package client

import (
	"cmp"
	"context"
	"net/http"
)

// Values of [NamedVolume.Status].
const (
	VolumeAvailable = "AVAILABLE"
	VolumeInUse     = "IN_USE"
	VolumeLost      = "LOST" // its host was removed
	VolumeDeleting  = "DELETING"
)

// NamedVolume is a disk with a size limit that outlives sandboxes. It is placed
// with the first sandbox that mounts it, and later sandboxes run on that host
// unless it is durable.
type NamedVolume struct {
	Name      string `json:"name"`                 // unique within its tenant
	Tenant    string `json:"tenant,omitempty"`     // name of its owner
	VolumeID  string `json:"volume_id,omitempty"`  // names its data on the host; empty without a host
	Status    string `json:"status"`               // VolumeAvailable, VolumeInUse, VolumeLost or VolumeDeleting
	SizeBytes int64  `json:"size_bytes"`           // its size limit
	HostID    string `json:"host_id,omitempty"`    // the host that stores it; empty until a sandbox has mounted it
	SandboxID string `json:"sandbox_id,omitempty"` // the sandbox that holds it
	CreatedAt string `json:"created_at"`           // when it was created
	// Durable describes its copy in the object store. It is nil if there is none.
	Durable *Durability `json:"durable,omitempty"`
	Version string      `json:"version,omitempty"` // names its durable copy, for read-only mounts
}

// NamedVolumeMount mounts a [NamedVolume] in a sandbox. Its top directory starts
// empty, owned by root with mode 1777.
type NamedVolumeMount struct {
	Name string `json:"name" api:"required"` // the volume's name
	Path string `json:"path" api:"required"` // absolute path in the sandbox; empty with Downloads
	// ReadOnly mounts a stored version, which never changes. Any number of sandboxes
	// can do so, on any host, and none of them holds the volume.
	ReadOnly bool `json:"read_only,omitempty"`
	// Version selects the version of a read-only mount; empty means the latest state.
	// In a response it is the version that the sandbox sees.
	Version string `json:"version,omitempty"`
	// SizeBytes creates a missing volume of this size together with the sandbox. A create that waits for quota then
	// holds none of it, and one that fails leaves no volume.
	SizeBytes int64 `json:"size_bytes,omitempty"`
	// Downloads makes the volume a recording of the sandbox's downloads, which the sandbox itself cannot see.
	// A writable mount records, and a read-only mount replays. A sandbox has at most one recording.
	Downloads *Downloads `json:"downloads,omitempty"`
}

// Downloads says how a sandbox uses a recording. It allows no traffic: the network policy decides which domains the
// sandbox may ask for, and the recording only changes where the responses come from.
type Downloads struct {
	// Task names the sandbox's part of the recording, which is all that it can get. It has the form of a volume's name.
	Task string `json:"task" api:"required"`
	// Live lists the domains that are reached as usual and never stored, such as a model's. A domain with an injection
	// rule is always live.
	Live []string `json:"live,omitempty" max:"256"`
	// InternetByDefault allows all domains, unless the request or the template sets internet access or has an allow list.
	InternetByDefault bool `json:"internet_by_default,omitempty"`
}

// VolumeCreateRequest creates a volume.
type VolumeCreateRequest struct {
	RequestID string `json:"requestID"` // returned in the response, to identify the request
	// Name has 1 to 128 letters, digits, dots, underscores and hyphens, and starts
	// with a letter or a digit.
	Name      string `json:"name" api:"required"`
	SizeBytes int64  `json:"size_bytes" api:"required"` // 16 MiB to 512 GiB
}

// VolumeResponse contains one volume.
type VolumeResponse struct {
	Envelope
	Volume *NamedVolume `json:"volume,omitempty"` // the volume
}

// CreateVolume creates a volume. If one has the same name and size, it returns
// that one; another size fails with "already_exists".
func (c *Client) CreateVolume(ctx context.Context, r VolumeCreateRequest) (*NamedVolume, error) {
	resp, err := callFor[VolumeResponse](ctx, c, http.MethodPost, "/cube/volume", r)
	return resp.Volume, err
}

// GetVolume returns one volume, or fails with "volume_not_found".
func (c *Client) GetVolume(ctx context.Context, name string) (*NamedVolume, error) {
	resp, err := callFor[VolumeResponse](ctx, c, http.MethodGet, query{"name": {name}}.on("/cube/volume"), nil)
	return resp.Volume, err
}

// VolumeListResponse contains a page of volumes, ordered by tenant and name.
type VolumeListResponse struct {
	Envelope
	Data []NamedVolume `json:"data"`           // the volumes
	Next string        `json:"next,omitempty"` // cursor of the next page; empty on the last
}

// ListVolumes returns all volumes that the key can see, which for an operator key
// are those of every tenant. Each tenant's are ordered by name.
func (c *Client) ListVolumes(ctx context.Context) ([]NamedVolume, error) {
	return c.listVolumes(ctx, query{})
}

// ListOwnVolumes returns the volumes of the key's own tenant: those that the other
// methods find by name.
func (c *Client) ListOwnVolumes(ctx context.Context) ([]NamedVolume, error) {
	return c.listVolumes(ctx, query{"own": {"true"}})
}

func (c *Client) listVolumes(ctx context.Context, params query) ([]NamedVolume, error) {
	return allPages("", func(cursor string) ([]NamedVolume, string, error) {
		page, err := callFor[VolumeListResponse](ctx, c, http.MethodGet, params.set("cursor", cursor).on("/cube/volumes"), nil)
		return page.Data, page.Next, err
	})
}

// VolumeDeleteRequest deletes a volume.
type VolumeDeleteRequest struct {
	RequestID string `json:"requestID"`           // returned in the response, to identify the request
	Name      string `json:"name" api:"required"` // the volume's name
}

// DeleteVolume deletes a volume and waits until its host has removed the data. It
// fails with "volume_in_use" while a sandbox or snapshot uses the volume, and with
// "volume_not_found" if there is none. After "host_unreachable" the delete
// continues in the background, and the call may be repeated.
func (c *Client) DeleteVolume(ctx context.Context, name string) error {
	return c.call(ctx, http.MethodDelete, "/cube/volume", VolumeDeleteRequest{Name: name}, nil)
}

// VolumeMergeRequest adds the downloads of one task to a recording.
type VolumeMergeRequest struct {
	RequestID string `json:"requestID"`           // returned in the response, to identify the request
	From      string `json:"from" api:"required"` // the volume that a sandbox has recorded into; it does not change
	Into      string `json:"into" api:"required"` // the recording
	Task      string `json:"task" api:"required"` // the task whose downloads are added
	// Replace drops all earlier downloads of the task. Otherwise only the answers to the same requests are replaced.
	Replace bool `json:"replace,omitempty"`
	// Wait is for how many seconds the merge is repeated while other merges have their turn, room is lacking or a
	// host is away, up to a day. The default is an hour.
	Wait int64 `json:"wait,omitempty"`
}

// DefaultMergeWait is the default of [VolumeMergeRequest.Wait].
const DefaultMergeWait = 3600

// MergeVolume lets many sandboxes record into one recording: each records into a volume of its own, which is merged
// after the sandbox's delete. The merge runs in a sandbox of the template "base", and can be repeated.
func (c *Client) MergeVolume(ctx context.Context, r VolumeMergeRequest) error {
	return c.waiting(cmp.Or(r.Wait, DefaultMergeWait)).call(ctx, http.MethodPost, "/cube/volume/merge", r, nil)
}
