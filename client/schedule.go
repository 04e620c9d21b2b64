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
	SandboxID     string  `json:"sandbox_id,omitempty"`
	Attempt       int     `json:"attempt,omitempty"` // starts at 1
	At            string  `json:"at"`
	Kind          string  `json:"kind"`
	HostID        string  `json:"host_id,omitempty"`
	Score         float64 `json:"score"`               // 0 to 100
	RunnerUp      string  `json:"runner_up,omitempty"` // the second-best host
	RunnerUpScore float64 `json:"runner_up_score,omitempty"`
	Considered    int     `json:"considered"` // hosts evaluated
	Feasible      int     `json:"fit"`        // hosts that passed every filter
	// Dropped lists the filters in execution order. Each rejected host counts for
	// the first filter that rejected it.
	Dropped []DropCount `json:"dropped"`
	Profile string      `json:"profile"`
	Relaxed []string    `json:"relaxed,omitempty"` // filters that were skipped to find a host
	// Degraded reports that the scheduler used the last known state of the hosts,
	// because too many became unresponsive at once.
	Degraded        bool        `json:"blind,omitempty"`
	Nearest         *NearestFit `json:"nearest,omitempty"` // set for a rejection due to capacity
	Code            string      `json:"code,omitempty"`    // error code of a rejection
	Reason          string      `json:"reason,omitempty"`  // error message of a rejection
	PreviousFailure string      `json:"after,omitempty"`   // why the previous attempt failed
	Request         Placement   `json:"request"`
	Truncated       []string    `json:"clipped,omitempty"` // fields that were too large to store in full
	// Parts and RunnerUpParts break down the scores of a stored decision. A dry run has them in its response.
	Parts         []ScorePart `json:"parts,omitempty"`
	RunnerUpParts []ScorePart `json:"runner_up_parts,omitempty"`
}

// DropCount is the number of hosts that one filter rejected.
type DropCount struct {
	Plugin string `json:"plugin"`
	Hosts  int    `json:"hosts"`
}

// NearestFit is the host with the smallest shortfall among those that lacked only capacity.
type NearestFit struct {
	HostID    string    `json:"host_id"`
	Shortfall Resources `json:"short"` // additional resources that the host would need
	Text      string    `json:"text"`
}

// Placement is the input of a scheduling decision.
type Placement struct {
	TemplateID   string            `json:"template_id,omitempty"`
	ArtifactID   string            `json:"artifact_id,omitempty"`
	Driver       string            `json:"driver,omitempty"`
	InstanceType string            `json:"instance_type,omitempty"`
	Resources    Resources         `json:"resources"`
	Labels       map[string]string `json:"labels,omitempty"`
	Scope        []string          `json:"distribution_scope,omitempty"`
	Affinity     *AffinityTerms    `json:"affinity,omitempty"`
	DirectHost   string            `json:"direct_host,omitempty"` // the host that the request selected explicitly
	Force        bool              `json:"force,omitempty"`
	Excluded     []string          `json:"excluded,omitempty"` // hosts of failed attempts
	Tenant       string            `json:"tenant,omitempty"`
	Seed         string            `json:"seed"` // 64-bit number that breaks ties
}

// AffinityTerms are the effective constraints on host labels in a decision.
type AffinityTerms struct {
	Terms     [][]LabelRequirement `json:"terms,omitempty"` // see Affinity.Required
	Preferred []PreferredTerm      `json:"preferred,omitempty"`
	Spread    []SpreadTerm         `json:"spread,omitempty"`
}

// SpreadTerm is an effective [SpreadConstraint].
type SpreadTerm struct {
	Key     string            `json:"key"`
	MaxSkew int               `json:"max_skew"`
	Hard    bool              `json:"hard,omitempty"`
	Labels  map[string]string `json:"labels,omitempty"`
}

// DecisionsResponse contains the scheduling decisions for one sandbox.
type DecisionsResponse struct {
	Envelope `schema:"DecisionsAnswer"`
	Data     []Decision `json:"data"`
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
	Envelope `schema:"ScheduleAnswer"`
	Fits     bool     `json:"fits"`
	HostIP   string   `json:"host_ip,omitempty"`
	Decision Decision `json:"decision"`
	// Parts and RunnerUpParts break down the two best scores by plugin.
	Parts         []ScorePart   `json:"parts,omitempty"`
	RunnerUpParts []ScorePart   `json:"runner_up_parts,omitempty"`
	Hosts         []ScoredHost  `json:"hosts"`                   // feasible hosts, best first
	Rejected      []DroppedHost `json:"out"`                     // hosts that a filter rejected
	BreakersOpen  []string      `json:"breakers_open,omitempty"` // hosts excluded by an open circuit breaker
	Cost
}

// Cost is the duration of a dry run in microseconds.
type Cost struct {
	Select int64 `json:"select_cost"` // the decision alone
	All    int64 `json:"all_cost"`    // the whole call
}

// ScorePart is one plugin's score, 0 to 100, and its share of the total.
type ScorePart struct {
	Plugin string  `json:"plugin"`
	Score  float64 `json:"score"`
	Weight float64 `json:"weight"`
}

// ScoredHost is a feasible host.
type ScoredHost struct {
	HostID string  `json:"host_id"`
	Score  float64 `json:"score"`
}

// DroppedHost is a rejected host and the first filter that rejected it.
type DroppedHost struct {
	HostID string `json:"host_id"`
	Plugin string `json:"plugin"`
	Reason string `json:"reason"`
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
	Path     string   `json:"path,omitempty"` // file on the master; empty if the defaults apply
	Hash     string   `json:"hash,omitempty"` // digest of the active version of the file
	Since    string   `json:"since"`
	Valid    bool     `json:"good"`            // false if the file failed to load and an earlier version is active
	Error    string   `json:"error,omitempty"` // why it failed to load
	ErrorAt  string   `json:"error_at,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
	Rules    string   `json:"rules"` // the complete configuration in the file's format
}

// SchedulerConfigResponse contains the scheduler configuration.
type SchedulerConfigResponse struct {
	Envelope `schema:"SchedulerConfigAnswer"`
	Config   SchedulerConfig `json:"config"`
}

// GetSchedulerConfig returns the master's active scheduler configuration.
func (c *Client) GetSchedulerConfig(ctx context.Context) (*SchedulerConfig, error) {
	resp, err := callFor[SchedulerConfigResponse](ctx, c, http.MethodGet, "/internal/scheduler/config", nil)
	if err != nil {
		return nil, err
	}
	return &resp.Config, nil
}
