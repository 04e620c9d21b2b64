package client

import (
	"context"
	"encoding/json"
	"net/http"
)

// SandboxCreateRequest creates a sandbox from a template, a snapshot or an image.
type SandboxCreateRequest struct {
	// RequestID is an idempotency key. Repeating it returns the same sandbox until
	// that sandbox terminates. If it is empty, a client that retries generates one.
	RequestID    string `json:"requestID"`
	TemplateID   string `json:"template_id,omitempty"`   // the template's ID, alias or NAME:TAG
	Namespace    string `json:"namespace,omitempty"`     // key for fair queuing, unless the X-Caller header is set
	InstanceType string `json:"instance_type,omitempty"` // host type; by default, the template's
	Timeout      *int64 `json:"timeout,omitempty"`       // idle timeout in seconds; -1 means none, and nil a snapshot's or else none
	OnTimeout    string `json:"on_timeout,omitempty"`    // OnTimeoutKill, the default, or OnTimeoutPause
	AutoResume   bool   `json:"auto_resume,omitempty"`   // resume the paused sandbox when traffic arrives
	SnapshotID   string `json:"snapshot_id,omitempty"`   // the ID or name of a snapshot to create from, instead of a template
	Driver       string `json:"driver,omitempty"`        // runtime; by default, the template's or else the host's
	// Name is unique among the tenant's sandboxes until the sandbox's termination begins: a create
	// with a name that is taken fails with "already_exists". It has 1 to 63 lowercase letters, digits
	// and inner hyphens, and must not look like an ID or the end of one. Batches cannot have it.
	Name string `json:"name,omitempty"`
	// Reuse returns the sandbox that has Name, if there is one, instead of failing. The call waits until
	// that sandbox has started, and resumes it if it is paused. It keeps its own settings, so the call fails with
	// "state_conflict" if it states another network policy, other privileges or other mounts.
	Reuse bool `json:"reuse,omitempty"`
	// IdlePauseMS pauses the sandbox after that many milliseconds without use, at least
	// 100. Its next use wakes it. -1 turns off the idle pause of a snapshot's sandbox.
	IdlePauseMS int64 `json:"idle_pause_ms,omitempty"`
	// PausedRetention deletes the sandbox once its timeout has kept it paused for that many seconds. It needs
	// OnTimeoutPause. By default such a sandbox is kept, and so is one whose OnTimeout is set again later.
	PausedRetention int64 `json:"paused_retention,omitempty"`
	// Throwaway says that the sandbox's files need not last: a sync does nothing, and a crash ends the sandbox.
	// Copies inherit neither that nor its Timeout.
	Throwaway bool `json:"throwaway,omitempty"`
	// NoInherit lists settings that are not taken from the snapshot, since a false or empty
	// field counts as unset: auto_resume, distribution_scope, allowOut, denyOut,
	// no_new_privs, readonly_rootfs, capabilities or volume_mounts.
	NoInherit []string `json:"no_inherit,omitempty" max:"16"`
	// Wait is how many seconds the create may wait for capacity or quota, up to
	// a day. It then fails with "wait_expired".
	Wait int64 `json:"wait,omitempty"`
	// Image is an image in a registry to start from, instead of a template. Its first
	// use builds it, which counts toward Wait.
	Image            string `json:"image,omitempty"`
	RegistryUsername string `json:"registry_username,omitempty"` // the login for a private image
	RegistryPassword string `json:"registry_password,omitempty"` // the password or token of that login; never stored or logged
	// WritableLayerSize is the sandbox's disk space, such as "10Gi"; a bare number means Gi. It
	// overrides the template's. A sandbox that starts from a snapshot has the snapshot's.
	WritableLayerSize string `json:"writable_layer_size,omitempty"`
	// Secure makes the guest API require the sandbox's access token. Nil means true,
	// unless the master's auth.open_guests is on.
	Secure      *bool             `json:"secure,omitempty"`
	Ports       []int32           `json:"exposed_ports,omitempty"`                    // ports that the proxy may reach, in addition to the template's; by default it reaches none
	Annotations map[string]string `json:"annotations,omitempty"`                      // up to 64 entries; some, such as AnnotationPorts, change the sandbox
	Labels      map[string]string `json:"labels,omitempty"`                           // up to 64 labels, by which lists can filter; they replace those of the template that have the same name
	Envs        map[string]string `json:"create_time_env_vars,omitempty" max:"10000"` // variables of every process
	Containers  []Container       `json:"containers,omitempty" max:"1"`               // at most one entry, with the command, size and privileges
	Scope       []string          `json:"distribution_scope,omitempty"`               // eligible hosts or zones
	Affinity    *Affinity         `json:"affinity,omitempty"`                         // constraints on the host's labels
	// NamedVolumes are held by the sandbox until its host confirms that it has
	// terminated. A volume that another sandbox holds fails with "volume_in_use".
	// Read-only mounts hold nothing, and are also allowed in batches.
	NamedVolumes []NamedVolumeMount `json:"named_volumes,omitempty" max:"8" strict:"true"`
	// InsID selects one host by its ID, for debugging. It requires
	// AnnotationDebug. The host must be healthy and have capacity, unless
	// AnnotationForce is set too.
	InsID string `json:"ins_id,omitempty"`
	InsIP string `json:"ins_ip,omitempty"` // like InsID, but selects the host by its address
	// Network is merged with the template's policy: [NetworkConfig.AllowInternetAccess] replaces
	// the template's value, and the lists are joined. Its denials beat whatever the template allows.
	Network       *NetworkConfig `json:"cube_network_config,omitempty" strict:"true"`
	LegacyNetwork *NetworkConfig `json:"cubevs_context,omitempty" strict:"true"` // legacy name of Network
	E2B           *E2BOptions    `json:"e2b,omitempty"`                          // makes the sandbox behave as E2B's clients expect
}

// Values of [SandboxCreateRequest.NoInherit].
const (
	SettingAutoResume     = "auto_resume"
	SettingScope          = "distribution_scope"
	SettingAllowOut       = "allowOut"
	SettingDenyOut        = "denyOut"
	SettingNoNewPrivs     = "no_new_privs"
	SettingReadonlyRootfs = "readonly_rootfs"
	SettingCapabilities   = "capabilities"
	SettingVolumeMounts   = "volume_mounts"
)

// E2BOptions are options that give a sandbox the behavior of E2B's:
//
//   - Its timeout is a deadline, which activity does not postpone. Traffic resumes
//     it for at least five minutes.
//   - Without [SandboxCreateRequest.Wait], its create waits as the master's master.e2b_wait says.
//   - Commands and files default to the user "user" if the image has one, unless a
//     security context names a user. The start command keeps the image's user.
//   - The proxy reaches servers on its loopback interface, and answers 502 while it
//     is paused or after it has terminated.
type E2BOptions struct {
	// CubeSandbox makes the timeout an idle timeout and the default user root, as
	// CubeSandbox's SDK expects.
	CubeSandbox bool `json:"cube_sandbox,omitempty"`
	// InternetByDefault allows internet access unless the request or the template
	// sets [NetworkConfig.AllowInternetAccess].
	InternetByDefault bool `json:"internet_by_default,omitempty"`
	// PauseFilesOnly saves no memory when the timeout pauses the sandbox.
	PauseFilesOnly bool `json:"pause_files_only,omitempty"`
	// HTTPSPorts are the ports to which the proxy speaks TLS, without verifying
	// their certificates.
	HTTPSPorts []int32 `json:"https_ports,omitempty" max:"64"`
}

// Annotations of a [SandboxCreateRequest].
const (
	AnnotationTemplate = "cube.master.appsnapshot.template.id" // alternative to TemplateID
	AnnotationDebug    = "com.cube.debug"                      // "true" enables InsID and InsIP
	AnnotationForce    = "com.paddock.force"                   // "true" accepts that host even if it is cordoned, full or not ready
)

// Affinity constrains the placement of a sandbox by host labels, in addition to
// annotations and the scheduler's configuration.
type Affinity struct {
	// Required lists alternatives. A host must meet every requirement of at least one.
	Required  [][]LabelRequirement `json:"required,omitempty" max:"10,20"`
	Preferred []PreferredTerm      `json:"preferred,omitempty" max:"10"` // terms that raise a host's score
	Spread    []SpreadConstraint   `json:"spread,omitempty" max:"4"`     // rules that spread sandboxes over hosts or zones
}

// LabelRequirement is a condition on a host label.
type LabelRequirement struct {
	Key      string   `json:"key" schema:"Requirement"` // the label, such as topology.kubernetes.io/zone
	Operator string   `json:"operator"`                 // In, NotIn, Exists, DoesNotExist, Gt or Lt
	Values   []string `json:"values,omitempty"`         // the operands; none for Exists and DoesNotExist
}

// PreferredTerm raises the score of hosts that meet all of its requirements.
type PreferredTerm struct {
	Weight int                `json:"weight" schema:"Preferred"` // the term's importance, 1 to 100
	Term   []LabelRequirement `json:"term" max:"20"`             // requirements that must all hold
}

// SpreadConstraint spreads the sandboxes that have Labels across the values of
// the host label Key, such as the zone. Their numbers differ by at most MaxSkew.
type SpreadConstraint struct {
	Key     string            `json:"key" schema:"Spread"` // the host label over whose values to spread
	MaxSkew int               `json:"max_skew"`            // how many more sandboxes one value may have than the least used one; at least 1
	Hard    bool              `json:"hard,omitempty"`      // a requirement rather than a preference
	Labels  map[string]string `json:"labels" max:"8"`      // selects the sandboxes that count
}

// CreateSandbox creates a sandbox and waits until it is ready for use.
func (c *Client) CreateSandbox(ctx context.Context, r SandboxCreateRequest) (SandboxResponse, error) {
	r.RequestID = c.idempotencyKey(r.RequestID)
	return callFor[SandboxResponse](ctx, c.waiting(r.Wait), http.MethodPost, "/cube/sandbox", r)
}

// Values of [SandboxBatchRequest.Mode].
const (
	BatchAll        = "all"         // create all sandboxes or none; the default
	BatchBestEffort = "best_effort" // create as many as possible
)

// MaxBatch is the maximum number of sandboxes in a batch.
const MaxBatch = 1000

// SandboxBatchRequest creates Count sandboxes from its own fields, or one
// for each of Requests. Its RequestID identifies the whole batch.
type SandboxBatchRequest struct {
	SandboxCreateRequest
	Count    int                    `json:"count,omitempty"`               // number of equal sandboxes, up to 1000; excludes Requests
	Requests []SandboxCreateRequest `json:"requests,omitempty" max:"1000"` // one request for each of up to 1000 sandboxes
	Mode     string                 `json:"mode,omitempty"`                // BatchAll, the default, creates all or none; BatchBestEffort as many as possible
}

// SandboxBatchResponse contains the results of a batch, in request order.
type SandboxBatchResponse struct {
	Envelope `schema:"SandboxBatchAnswer"`
	Mode     string        `json:"mode,omitempty"` // BatchAll or BatchBestEffort
	Created  int           `json:"created"`        // number of sandboxes that were created
	Failed   int           `json:"failed"`         // number that were not
	Data     []BatchResult `json:"data"`           // one result for each sandbox
}

// BatchResult is one sandbox of a batch, or the reason why it was not created.
type BatchResult struct {
	Index     int          `json:"index"`                // position in the batch, from 0
	SandboxID string       `json:"sandbox_id,omitempty"` // the sandbox's ID
	SandboxIP string       `json:"sandbox_ip,omitempty"` // the sandbox's IP address, reachable only from its host
	HostID    string       `json:"host_id,omitempty"`    // the host's ID
	HostIP    string       `json:"host_ip,omitempty"`    // the host's IP address
	Error     *ErrorDetail `json:"error,omitempty"`      // why it was not created

	AccessToken  string `json:"envd_access_token,omitempty"`    // authenticates to the guest API, in the header X-Access-Token
	TrafficToken string `json:"traffic_access_token,omitempty"` // authenticates to the proxy, if the sandbox allows no public traffic
}

// Err returns r.Error as an [*Error], or nil if the sandbox was created.
func (r BatchResult) Err() error {
	if r.Error == nil {
		return nil
	}
	return detailError(r.Error)
}

// CreateSandboxes creates a batch of sandboxes. It returns an error if it created
// none. With [BatchBestEffort], check [BatchResult.Err] of each result.
func (c *Client) CreateSandboxes(ctx context.Context, r SandboxBatchRequest) (SandboxBatchResponse, error) {
	r.RequestID = c.idempotencyKey(r.RequestID)
	return callFor[SandboxBatchResponse](ctx, c.waiting(r.Wait), http.MethodPost, "/cube/sandbox/batch", r)
}

// PreviewResponse shows how the master would process a create request.
type PreviewResponse struct {
	Envelope       `schema:"PreviewAnswer"`
	APIRequest     *SandboxCreateRequest `json:"api_request,omitempty"`     // as received
	MergedRequest  *SandboxCreateRequest `json:"merged_request,omitempty"`  // merged with the template
	CubeletRequest json.RawMessage       `json:"cubelet_request,omitempty"` // as it would be sent to the host
}

// PreviewSandbox resolves a create request without creating a sandbox.
func (c *Client) PreviewSandbox(ctx context.Context, r SandboxCreateRequest) (PreviewResponse, error) {
	return callFor[PreviewResponse](ctx, c, http.MethodPost, "/cube/sandbox/preview", r)
}

// PreviewSandboxRaw is [Client.PreviewSandbox] for a request given as a JSON object.
func (c *Client) PreviewSandboxRaw(ctx context.Context, r map[string]any) (PreviewResponse, error) {
	return callFor[PreviewResponse](ctx, c, http.MethodPost, "/cube/sandbox/preview", r)
}
