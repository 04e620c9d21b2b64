package roleapi

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/apicall"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// HostRegisterRequest registers a cubelet's host with the master.
type HostRegisterRequest struct {
	RequestID     string            `json:"requestID"`                    // returned in the response, to identify the request
	NodeID        string            `json:"node_id" api:"required"`       // the host's ID
	HostIP        string            `json:"host_ip" api:"required"`       // the host's IP address
	GRPCPort      int               `json:"grpc_port" api:"required"`     // the port of the host's cubelet
	InstanceType  string            `json:"instance_type" api:"required"` // the host type, such as "cubebox"
	Drivers       []string          `json:"drivers,omitempty"`            // available runtimes; empty means runsc
	DefaultDriver string            `json:"default_driver,omitempty"`     // for sandboxes that specify none
	TemplateCache bool              `json:"template_cache,omitempty"`     // true; a master of 0.6.0 needs it
	EgressProxy   bool              `json:"egress_proxy,omitempty"`       // can check names and inject headers
	EgressForms   bool              `json:"egress_forms,omitempty"`       // true; a master of 0.6.0 needs it
	ClusterLabel  string            `json:"cluster_label,omitempty"`      // the host's cluster, from cubelet.cluster_label
	Zone          string            `json:"zone,omitempty"`               // the host's zone, from cubelet.zone
	Labels        map[string]string `json:"labels,omitempty"`             // the labels that the host declares
	Capacity      host.Resources    `json:"capacity"`                     // the machine's resources
	Allocatable   host.Resources    `json:"allocatable"`                  // total offered to sandboxes
	Version       string            `json:"version"`                      // the release that it runs
	Revision      int64             `json:"revision,omitempty"`           // the host's counter; lower revisions predate this registration

	// DriverCapabilities says what each of Drivers can do.
	DriverCapabilities map[string]host.DriverCapabilities `json:"driver_capabilities,omitempty"`
	// Guest is the SHA-256 of the guest that the host supplies, if any.
	Guest string `json:"guest_sha256,omitempty"`
	// RunscCapabilities are the capabilities that sandboxes may add under the runsc driver.
	RunscCapabilities   []string `json:"runsc_capabilities,omitempty"`
	MicroVMCapabilities []string `json:"microvm_capabilities,omitempty"` // the capabilities that sandboxes may add under the microvm driver
	// Restore is set if the host can transfer saved state.
	Restore *host.Restore `json:"restore,omitempty"`
	// GPU describes the cards that Capacity counts.
	GPU host.GPU `json:"gpu,omitempty,omitzero"`
	HostOrigin
}

// HostOrigin says which machine reports, and to which database its data belongs.
type HostOrigin struct {
	Machine    host.Machine `json:"machine,omitempty"`       // tells apart machines that claim one host ID, as DIRECTORY/BOOT
	Mark       host.Mark    `json:"mark,omitempty,omitzero"` // the latest that a master has sent
	HasData    bool         `json:"has_data,omitempty"`      // it has a sandbox, snapshot, volume or artifact
	ComparedUS int64        `json:"compared_us,omitempty"`   // that of the last response; it reveals a further rewind while the mark is held back
}

// HostMarkAnswer is the master's response to a HostOrigin.
type HostMarkAnswer struct {
	Mark       host.Mark `json:"mark,omitempty,omitzero"` // absent: the host keeps its mark
	Suspended  string    `json:"suspended,omitempty"`     // why that mark does not match the database
	ComparedUS int64     `json:"compared_us,omitempty"`   // while suspended: the database's time of this comparison, in Unix microseconds
	// Finalized is true. Without it, a cubelet of 0.6.0 would write older formats.
	Finalized bool `json:"finalized,omitempty"`
	// Without040 is true, for the same reason.
	Without040 bool `json:"without_0_4_0,omitempty"`
}

// HostRegisterAnswer is the response to a registration.
type HostRegisterAnswer struct {
	client.Envelope
	HostMarkAnswer
}

// Abridged returns r as it is sent, given the ArtifactsDigest of the last response.
func (r HostStatusRequest) Abridged(stored string) HostStatusRequest {
	if r.Artifacts = r.Artifacts[:min(len(r.Artifacts), host.MaxArtifacts)]; stored != "" && stored == host.ArtifactsDigest(r.Artifacts) {
		r.Artifacts, r.SameArtifacts = []string{}, stored
	}
	return r
}

// UnmarshalJSON also accepts the fields of other cubelet implementations: memory in MiB, and allocatable
// resources as quota_cpu, quota_mem_mb and max_mvm_num. HostIP defaults to NodeID.
func (r *HostRegisterRequest) UnmarshalJSON(b []byte) error {
	type plain HostRegisterRequest
	type amounts struct {
		MemoryMB int64 `json:"memory_mb"`
	}
	var other struct {
		Capacity    amounts `json:"capacity"`
		Allocatable amounts `json:"allocatable"`
		QuotaCPU    int64   `json:"quota_cpu"`
		QuotaMemMB  int64   `json:"quota_mem_mb"`
		MaxMvmNum   int64   `json:"max_mvm_num"`
	}
	if err := json.Unmarshal(b, (*plain)(r)); err != nil {
		return err
	}
	if err := json.Unmarshal(b, &other); err != nil {
		return err
	}
	for _, f := range []struct {
		to   *int64
		from int64
	}{
		{&r.Capacity.MemBytes, mib(other.Capacity.MemoryMB)},
		{&r.Allocatable.MemBytes, mib(other.Allocatable.MemoryMB)},
		{&r.Allocatable.MilliCPU, other.QuotaCPU},
		{&r.Allocatable.MemBytes, mib(other.QuotaMemMB)},
		{&r.Allocatable.Slots, other.MaxMvmNum},
	} {
		if *f.to == 0 {
			*f.to = f.from
		}
	}
	r.HostIP = cmp.Or(r.HostIP, r.NodeID)
	return nil
}

// mib converts MiB to bytes. It clamps n so that an invalid value cannot overflow into a valid one.
func mib(n int64) int64 {
	const limit = 1 << 42
	return min(max(n, -1), limit) << 20
}

// HostStatusRequest is a cubelet's heartbeat. The master rejects that of an unregistered host with
// host_unknown, and the cubelet then registers again.
type HostStatusRequest struct {
	RequestID string         `json:"requestID"`        // returned in the response, to identify the request
	Ready     bool           `json:"ready"`            // the host can take sandboxes
	Reason    string         `json:"reason,omitempty"` // why it is not ready
	Allocated host.Resources `json:"allocated"`        // what its sandboxes have reserved
	Sandboxes int            `json:"sandboxes"`        // number of its sandboxes
	Artifacts []string       `json:"local_templates"`  // IDs of complete, verified artifacts
	CPUUtil   float64        `json:"cpu_util"`         // CPU use of the whole machine, in percent
	// Revision increases with each admission, release and report, so a report with a lower one is out of
	// date. Zero means that the host has no counter.
	Revision int64 `json:"revision,omitempty"`
	// Allocatable is the current capacity for sandboxes. If it is nil, the registered value applies.
	Allocatable   *host.Resources `json:"allocatable,omitempty"`
	Warm          map[string]int  `json:"warm,omitempty"`           // number of warm sandboxes by template ID
	KeepWarm      []string        `json:"keep_warm,omitempty"`      // template aliases or IDs for the master to resolve
	QuotaRevision int64           `json:"quota_revision,omitempty"` // revision of the quota in effect
	MetricAgeMS   int64           `json:"metric_age_ms,omitempty"`  // age of the measurements; relative, to avoid clock skew
	client.HostUsage

	// Secrets has the version of the secrets that the host holds for each running sandbox with injection
	// rules, by ID. It is 0 if the host has none, as after a restart.
	Secrets map[string]int64 `json:"secrets,omitempty"`
	// Idle has the generations of some sandboxes whose idle pause is due, by ID.
	Idle map[string]int64 `json:"idle,omitempty" max:"64"`
	// SameArtifacts replaces an unchanged list of artifacts. It is the artifacts_digest of the last response.
	SameArtifacts string `json:"same_local_templates,omitempty"`
	// Sleepers is absent unless paused sandboxes reserve only what they saved.
	Sleepers host.Sleepers `json:"sleepers,omitempty,omitzero"`
	// DiskWanted is the disk space that operations wait for, and that the eviction of paused sandboxes would free.
	DiskWanted int64 `json:"disk_wanted,omitempty"`
	// Disk identifies the file system of the host's data, until the machine restarts.
	Disk string `json:"disk,omitempty"`
	HostOrigin
}

// UnmarshalJSON also accepts the allocation fields of other cubelet implementations.
func (r *HostStatusRequest) UnmarshalJSON(b []byte) error {
	type plain HostStatusRequest
	var other struct {
		MvmNum     int   `json:"mvm_num"`
		QuotaCPU   int64 `json:"quota_cpu_usage"`
		QuotaMemMB int64 `json:"quota_mem_mb_usage"`
	}
	if err := json.Unmarshal(b, (*plain)(r)); err != nil {
		return err
	}
	if err := json.Unmarshal(b, &other); err != nil {
		return err
	}
	r.Sandboxes = cmp.Or(r.Sandboxes, other.MvmNum)
	if r.Allocated == (host.Resources{}) {
		r.Allocated = host.Resources{MilliCPU: other.QuotaCPU, MemBytes: mib(other.QuotaMemMB), Slots: int64(r.Sandboxes)}
	}
	return nil
}

// HostStatusAnswer is the response to a heartbeat. It holds the host's desired settings.
type HostStatusAnswer struct {
	client.Envelope
	Quota *host.Quota    `json:"quota,omitempty"` // the quota that the host should apply
	Warm  []WarmTemplate `json:"warm,omitempty"`  // one for each of keep_warm
	// DeletedTemplates lists the templates in the request's Warm that can no longer be used.
	DeletedTemplates []string `json:"deleted_templates,omitempty"`
	// Authorities is a digest of the cluster's CAs. A joined host that has others renews its certificate.
	Authorities string `json:"authorities,omitempty"`
	// ArtifactsDigest identifies the stored list of the host's artifacts. It is empty while a master may need the list itself.
	ArtifactsDigest string `json:"artifacts_digest,omitempty"`
	// PausedDisk is what a paused sandbox reserves: saved or full. If it is absent, the host keeps its last value.
	PausedDisk host.PausedDisk `json:"paused_disk,omitempty"`
	// SleepersStay is the reason why the master cannot evict the host's paused sandboxes now. If it is absent, it may.
	SleepersStay string `json:"sleepers_stay,omitempty"`
	// RetiredRuntimes lists the versions of runsc that were retired for the whole installation. A host never forgets one.
	RetiredRuntimes []string `json:"retired_runtimes,omitempty"`
	HostMarkAnswer
}

// WarmTemplate is what a host needs to start sandboxes of a template before the first create.
type WarmTemplate struct {
	Name          string `json:"name"`                     // as in the request
	Refused       string `json:"refused,omitempty"`        // why it cannot be kept warm; if set, the fields below are empty
	TemplateID    string `json:"template_id,omitempty"`    // the template's ID
	ArtifactID    string `json:"artifact_id,omitempty"`    // the ID of the artifact, which is a template's ext4 image
	Driver        string `json:"driver,omitempty"`         // absent: the host's default
	WritableBytes int64  `json:"writable_bytes,omitempty"` // size of the writable layer
	OpenFiles     uint64 `json:"open_files,omitempty"`     // each process's limit of open files
	HostGuest     bool   `json:"host_guest,omitempty"`     // the host's guest replaces the template's
	// The size that a plain create gets.
	MemBytes int64 `json:"mem_bytes,omitempty"` // the memory that a plain create gets
	MilliCPU int64 `json:"milli_cpu,omitempty"` // the CPU that a plain create gets, in thousandths of a core
}

// failoverTime lets a call reach another master. Longer outages are left to the caller's own retries.
const failoverTime = 500 * time.Millisecond

// HostClient is a cubelet's client of the master.
type HostClient struct{ apicall.Caller }

// NewHostClient returns a client of the master at base.
func NewHostClient(base, token string) *HostClient {
	c := newCaller(base, HeaderHostToken, token, "master")
	c.RetryTime = failoverTime
	return &HostClient{c}
}

// Register registers the host.
func (c *HostClient) Register(ctx context.Context, r HostRegisterRequest) error {
	_, err := c.RegisterWithAnswer(ctx, r)
	return err
}

// RegisterWithAnswer is like Register, but also returns the host's next mark.
func (c *HostClient) RegisterWithAnswer(ctx context.Context, r HostRegisterRequest) (HostRegisterAnswer, error) {
	var resp HostRegisterAnswer
	err := c.Call(ctx, http.MethodPost, PathHostRegister, r, &resp)
	return resp, err
}

// Report sends a heartbeat. After fault.HostUnknown, the host must register.
func (c *HostClient) Report(ctx context.Context, id host.ID, r HostStatusRequest) error {
	_, err := c.Exchange(ctx, id, r)
	return err
}

// Exchange is like Report, but also returns the host's desired settings.
func (c *HostClient) Exchange(ctx context.Context, id host.ID, r HostStatusRequest) (HostStatusAnswer, error) {
	var resp HostStatusAnswer
	err := c.Repeating(apicall.OnFailover).Call(ctx, http.MethodPost, hostPath(PathHostStatus, string(id)), r, &resp)
	return resp, err
}

func hostPath(path, id string) string {
	return strings.Replace(path, "{node_id}", url.PathEscape(id), 1)
}

// Paths of host identities.
const (
	PathJoinTokens      = "/internal/meta/join-tokens"
	PathHostCertificate = "/internal/meta/host-certificates"
	PathHostRevocation  = "/internal/meta/nodes/{node_id}/revocation" // PUT revokes, DELETE readmits
	PathHostUse         = "/internal/meta/nodes/{node_id}/use"
)

// HostCertificateRequest joins a host or renews its certificate.
type HostCertificateRequest struct {
	CSR   string `json:"csr" api:"required"` // PEM; its common name is the host's id
	Token string `json:"token,omitempty"`    // a join token; not needed if the host has joined with this key
}

// HostCertificateResponse holds PEM certificates.
type HostCertificateResponse struct {
	client.Envelope
	Certificate string `json:"certificate"` // the host's new certificate
	CA          string `json:"ca"`          // every authority that the host should trust
}

// Certificate returns a new certificate for a host.
func (c *HostClient) Certificate(ctx context.Context, r HostCertificateRequest) (HostCertificateResponse, error) {
	var resp HostCertificateResponse
	err := c.Call(ctx, http.MethodPost, PathHostCertificate, r, &resp)
	return resp, err
}

// HostUseResponse says whether a host ID is in use.
type HostUseResponse struct {
	client.Envelope
	Registered bool `json:"registered"` // a host has this ID, whether or not it still reports
}

// IsRegistered reports whether a host has the ID.
func (c *HostClient) IsRegistered(ctx context.Context, id string) (bool, error) {
	var resp HostUseResponse
	err := c.Call(ctx, http.MethodGet, hostPath(PathHostUse, id), nil, &resp)
	return resp.Registered, err
}
