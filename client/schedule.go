package client

import (
	"context"
	"io"
	"net/http"
)

// Values of [Decision.Kind].
const (
	DecisionPlaced   = "placed"
	DecisionRejected = "refused" // no host was feasible
)

// Decision records one attempt of the scheduler to place a sandbox.
type Decision struct {
	SandboxID     string  `json:"sandbox_id,omitempty"`      // the sandbox's ID
	Attempt       int     `json:"attempt,omitempty"`         // counts the attempts, from 1
	At            string  `json:"at"`                        // when it was made
	Kind          string  `json:"kind"`                      // DecisionPlaced, or DecisionRejected if no host was feasible
	HostID        string  `json:"host_id,omitempty"`         // the chosen host
	Score         float64 `json:"score"`                     // the chosen host's score, 0 to 100
	RunnerUp      string  `json:"runner_up,omitempty"`       // the second-best host
	RunnerUpScore float64 `json:"runner_up_score,omitempty"` // the second-best host's score
	Considered    int     `json:"considered"`                // hosts evaluated
	Feasible      int     `json:"fit"`                       // hosts that passed every filter
	// Dropped lists the filters in execution order. Each rejected host counts for
	// the first filter that rejected it.
	Dropped []DropCount `json:"dropped"`
	Profile string      `json:"profile"`           // the profile of the scheduler's rules that applied
	Relaxed []string    `json:"relaxed,omitempty"` // filters that were skipped to find a host
	// Degraded reports that the scheduler used the last known state of the hosts,
	// because too many became unresponsive at once.
	Degraded        bool        `json:"blind,omitempty"`
	Nearest         *NearestFit `json:"nearest,omitempty"`         // set for a rejection due to capacity
	Code            string      `json:"code,omitempty"`            // error code of a rejection
	Reason          string      `json:"reason,omitempty"`          // error message of a rejection
	PreviousFailure string      `json:"after,omitempty"`           // why the previous attempt failed
	Request         Placement   `json:"request"`                   // what was to be placed
	Truncated       []string    `json:"clipped,omitempty"`         // fields that were too large to store in full
	Parts           []ScorePart `json:"parts,omitempty"`           // Score by plugin, in a stored decision; a dry run has it in its response
	RunnerUpParts   []ScorePart `json:"runner_up_parts,omitempty"` // RunnerUpScore by plugin, in a stored decision
}

// DropCount is the number of hosts that one filter rejected.
type DropCount struct {
	Plugin string `json:"plugin"` // the filter's name
	Hosts  int    `json:"hosts"`  // number of hosts that it rejected
}

// NearestFit is the host with the smallest shortfall among those that lacked only capacity.
type NearestFit struct {
	HostID    string    `json:"host_id"` // the host's ID
	Shortfall Resources `json:"short"`   // additional resources that the host would need
	Text      string    `json:"text"`    // the shortfall in words
}

// Placement is the input of a scheduling decision.
type Placement struct {
	TemplateID   string            `json:"template_id,omitempty"`        // the template's ID
	ArtifactID   string            `json:"artifact_id,omitempty"`        // the ID of the artifact, which is a template's ext4 image
	Driver       string            `json:"driver,omitempty"`             // the runtime: runsc, oci or microvm
	InstanceType string            `json:"instance_type,omitempty"`      // the host type, such as "cubebox"
	Resources    Resources         `json:"resources"`                    // what the sandbox needs
	Labels       map[string]string `json:"labels,omitempty"`             // the sandbox's labels
	Scope        []string          `json:"distribution_scope,omitempty"` // eligible hosts or zones
	Affinity     *AffinityTerms    `json:"affinity,omitempty"`           // constraints on the host's labels
	DirectHost   string            `json:"direct_host,omitempty"`        // the host that the request selected explicitly
	Force        bool              `json:"force,omitempty"`              // accept DirectHost even if it is cordoned, full or not ready
	Excluded     []string          `json:"excluded,omitempty"`           // hosts of failed attempts
	Tenant       string            `json:"tenant,omitempty"`             // the key under which the create took turns in the admission queue
	Seed         string            `json:"seed"`                         // 64-bit number that breaks ties
}

// AffinityTerms are the effective constraints on host labels in a decision.
type AffinityTerms struct {
	Terms     [][]LabelRequirement `json:"terms,omitempty"`     // alternatives, as in [Affinity.Required]
	Preferred []PreferredTerm      `json:"preferred,omitempty"` // terms that raise a host's score
	Spread    []SpreadTerm         `json:"spread,omitempty"`    // rules that spread sandboxes over hosts or zones
}

// SpreadTerm is an effective [SpreadConstraint].
type SpreadTerm struct {
	Key     string            `json:"key"`              // the host label over whose values to spread
	MaxSkew int               `json:"max_skew"`         // how many more sandboxes one value may have than the least used one; at least 1
	Hard    bool              `json:"hard,omitempty"`   // a requirement rather than a preference
	Labels  map[string]string `json:"labels,omitempty"` // selects the sandboxes that count
}

// DecisionsResponse contains the scheduling decisions for one sandbox.
type DecisionsResponse struct {
	Envelope `schema:"DecisionsAnswer"`
	Data     []Decision `json:"data"` // one decision for each attempt
}

// ListDecisions returns the scheduling decisions for a sandbox, oldest first.
func (c *Client) ListDecisions(ctx context.Context, sandboxID string) ([]Decision, error) {
	resp, err := callFor[DecisionsResponse](ctx, c, http.MethodGet, query{"sandbox_id": {sandboxID}}.on("/cube/sandbox/decisions"), nil)
	return resp.Data, err
}

// ScheduleQuery holds the options of a scheduling dry run. All are optional.
type ScheduleQuery struct {
	Limit int      // maximum length of each list of hosts in the response
	Hosts []string // report on these hosts
	Seed  string   // see Placement.Seed
}

func (q ScheduleQuery) path() string {
	return query{"host": q.Hosts}.limit(q.Limit).set("seed", q.Seed).on("/cube/schedule")
}

// ScheduleResponse is the result of a scheduling dry run.
type ScheduleResponse struct {
	Envelope      `schema:"ScheduleAnswer"`
	Fits          bool          `json:"fits"`                      // a host was found
	HostIP        string        `json:"host_ip,omitempty"`         // the host's IP address
	Decision      Decision      `json:"decision"`                  // what the scheduler would decide
	Parts         []ScorePart   `json:"parts,omitempty"`           // the best score by plugin
	RunnerUpParts []ScorePart   `json:"runner_up_parts,omitempty"` // the second-best score by plugin
	Hosts         []ScoredHost  `json:"hosts"`                     // feasible hosts, best first
	Rejected      []DroppedHost `json:"out"`                       // hosts that a filter rejected
	BreakersOpen  []string      `json:"breakers_open,omitempty"`   // hosts excluded by an open circuit breaker
	Cost
}

// Cost is the duration of a dry run in microseconds.
type Cost struct {
	Select int64 `json:"select_cost"` // microseconds for the decision alone
	All    int64 `json:"all_cost"`    // microseconds for the whole call
}

// ScorePart is one plugin's score, 0 to 100, and its share of the total.
type ScorePart struct {
	Plugin string  `json:"plugin"` // the plugin's name
	Score  float64 `json:"score"`  // 0 to 100; higher is better
	Weight float64 `json:"weight"` // its share of the total score
}

// ScoredHost is a feasible host.
type ScoredHost struct {
	HostID string  `json:"host_id"` // the host's ID
	Score  float64 `json:"score"`   // 0 to 100; higher is better
}

// DroppedHost is a rejected host and the first filter that rejected it.
type DroppedHost struct {
	HostID string `json:"host_id"` // the host's ID
	Plugin string `json:"plugin"`  // the filter's name
	Reason string `json:"reason"`  // why the filter rejected it
}

// ScheduleDryRun reports where a sandbox would be placed, without reserving or
// creating anything. It is not an error if no host fits.
func (c *Client) ScheduleDryRun(ctx context.Context, r SandboxCreateRequest, q ScheduleQuery) (ScheduleResponse, error) {
	return callFor[ScheduleResponse](ctx, c, http.MethodPost, q.path(), r)
}

// ScheduleDryRunRaw is [Client.ScheduleDryRun] for a request given as a JSON object.
func (c *Client) ScheduleDryRunRaw(ctx context.Context, r map[string]any, q ScheduleQuery) (ScheduleResponse, error) {
	return callFor[ScheduleResponse](ctx, c, http.MethodPost, q.path(), r)
}

// ScheduleTrace writes the recorded creates to w as input for the simulator. An
// empty since includes all retained creates, and a limit of 0 means the master's default.
func (c *Client) ScheduleTrace(ctx context.Context, since string, limit int, w io.Writer) error {
	return c.download(ctx, query{}.set("since", since).limit(limit).on("/cube/schedule/trace"), "trace: the response was interrupted", w)
}

// ScheduleFleet writes the current hosts to w as input for the simulator.
func (c *Client) ScheduleFleet(ctx context.Context, w io.Writer) error {
	return c.download(ctx, "/cube/schedule/fleet", "fleet: the response was interrupted", w)
}

// SchedulerConfig is the active scheduler configuration of one master.
type SchedulerConfig struct {
	Path     string   `json:"path,omitempty"`     // file on the master; empty if the defaults apply
	Hash     string   `json:"hash,omitempty"`     // digest of the active version of the file
	Since    string   `json:"since"`              // when this version became active
	Valid    bool     `json:"good"`               // false if the file failed to load and an earlier version is active
	Error    string   `json:"error,omitempty"`    // why it failed to load
	ErrorAt  string   `json:"error_at,omitempty"` // when it failed to load
	Warnings []string `json:"warnings,omitempty"` // problems that did not prevent loading
	Rules    string   `json:"rules"`              // the complete configuration in the file's format
}

// SchedulerConfigResponse contains the scheduler configuration.
type SchedulerConfigResponse struct {
	Envelope `schema:"SchedulerConfigAnswer"`
	Config   SchedulerConfig `json:"config"` // this master's rules
}

// GetSchedulerConfig returns the master's active scheduler configuration.
func (c *Client) GetSchedulerConfig(ctx context.Context) (*SchedulerConfig, error) {
	resp, err := callFor[SchedulerConfigResponse](ctx, c, http.MethodGet, "/internal/scheduler/config", nil)
	if err != nil {
		return nil, err
	}
	return &resp.Config, nil
}
