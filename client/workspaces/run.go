package workspaces

import (
	"context"
	"iter"
	"net/http"

	"github.com/paddock-dev/paddock/client"
)

// RunRequest gives a task to an agent. Zero values select the server's defaults.
type RunRequest struct {
	// Repository is an https URL, or the URL of an uploaded Git bundle (see [Client.Upload]).
	Repository string `json:"repository,omitempty"`
	// RepositoryName is shown instead of the URL, which for an upload has only a digest.
	RepositoryName string `json:"repositoryName,omitempty"`
	Ref            string `json:"ref,omitempty"`        // the branch to start from
	Credential     string `json:"credential,omitempty"` // name of a [Credential]
	Agent          string `json:"agent,omitempty"`      // name of an [Agent]
	Model          string `json:"model,omitempty"`      // name of a [Model]
	Prompt         string `json:"prompt"`

	Template    string                `json:"template,omitempty"`
	CPUMillis   int64                 `json:"cpuMillis,omitempty"`
	MemoryBytes int64                 `json:"memoryBytes,omitempty"`
	Network     *client.NetworkConfig `json:"network,omitempty"`
	MCP         *RunMCP               `json:"mcp,omitempty"`

	TokenBudget    int64 `json:"tokenBudget,omitempty"`    // input and output tokens together
	TimeoutSeconds int64 `json:"timeoutSeconds,omitempty"` // counted from the start of the session
	// Resume is the ID of a run whose Revision this run continues from. That run also
	// supplies the fields that are not set here, except KeepOpen.
	Resume string `json:"resume,omitempty"`
	// NoConversation withholds the earlier conversation from the agent of a resumed run.
	// It is not inherited.
	NoConversation bool `json:"noConversation,omitempty"`
	// KeepOpen makes the run wait for messages until [Client.EndRun] is called.
	// Otherwise it ends when the agent has answered all messages.
	KeepOpen bool `json:"keepOpen,omitempty"`

	// Publish opens or updates a draft pull request when the run completes.
	Publish *RunPublish `json:"publish,omitempty"`

	GitName  string `json:"gitName,omitempty"` // the author of the agent's commits
	GitEmail string `json:"gitEmail,omitempty"`

	// Check is a shell command that runs in the checkout once the agent has completed
	// and its work is saved; see [Run.CheckResult].
	Check               string `json:"check,omitempty"`
	CheckTimeoutSeconds int64  `json:"checkTimeoutSeconds,omitempty"` // default 900, at most 3600

	DiskBytes int64 `json:"diskBytes,omitempty"` // size of the sandbox's writable layer
	// SilenceTimeoutSeconds is how long the agent may be silent in a turn. The run
	// then fails and saves its work.
	SilenceTimeoutSeconds int64     `json:"silenceTimeoutSeconds,omitempty"`
	Setup                 *RunSetup `json:"setup,omitempty"`

	// Start is a shell command that runs with sudo after setup and before the agent, in every run. What
	// it leaves running lasts through the check. The default is the repository's .paddock/start.sh.
	Start string `json:"start,omitempty"`
	// StartOptional is like Start and runs before it, but only warns if it fails. If it has not
	// ended after a minute, it loses sudo and keeps running.
	StartOptional string `json:"startOptional,omitempty"`
}

// RunSetup says how a run prepares its sandbox before the agent starts. By
// default it runs the repository's .paddock/setup.sh, if there is one.
type RunSetup struct {
	Command string `json:"command,omitempty"` // a shell command to run instead
	// Network is merged into the run's policy while setup runs.
	Network *client.NetworkConfig `json:"network,omitempty"`
	// NoCache runs setup even if it is cached, and replaces its cached files. A
	// resumed run does not inherit it.
	NoCache  bool `json:"noCache,omitempty"`
	Disabled bool `json:"disabled,omitempty"`
}

// Run is one agent session and what it delivered.
type Run struct {
	ID string `json:"id"`
	// RunRequest is what the run was created with. Its Prompt may be abbreviated;
	// the first entry of the thread has all of it.
	RunRequest

	Status      string    `json:"status"`      // queued, dispatched, running, completed, failed or cancelled
	Phase       string    `json:"phase"`       // provisioning, starting, running, delivering, releasing or done
	ThreadState string    `json:"threadState"` // pending, active, idle, ending or ended
	EndReason   string    `json:"endReason,omitempty"`
	ErrorCode   string    `json:"errorCode,omitempty"` // why the server gave up on the run
	Error       *RunError `json:"error,omitempty"`
	Warning     *RunError `json:"warning,omitempty"` // why the model requests of a run in progress are failing
	Residual    bool      `json:"residual"`          // the run was abandoned, and its sandbox may still exist
	Delivery    Delivery  `json:"delivery"`
	Usage       RunUsage  `json:"usage"`
	SandboxID   string    `json:"sandboxId,omitempty"`
	// CheckResult is nil until the run's check starts, or the run settles without running it.
	CheckResult *CheckResult `json:"checkResult,omitempty"`
	// SetupStatus is running, succeeded, cached or failed; unavailable if the template's guest is too
	// old to run a setup; and empty if the run has none.
	SetupStatus string `json:"setupStatus,omitempty"`
	// Egress is nil if the run's egress log is empty; see [Client.RunEgress].
	Egress *EgressSummary `json:"egress,omitempty"`
	// Publication is nil unless publishing was requested.
	Publication *Publication `json:"publication,omitempty"`

	ProjectID    string `json:"projectId"`
	Kind         string `json:"kind"`
	SubjectID    string `json:"subjectId"` // the issue or workflow
	ActorUserID  string `json:"actorUserId"`
	ExecutorID   string `json:"executorId"` // the agent's plugin
	BaseRef      string `json:"baseRef"`
	AgentVersion string `json:"agentVersion,omitempty"`
	Version      int64  `json:"version"`
	CreatedAt    string `json:"createdAt"`
	EndedAt      string `json:"endedAt,omitempty"` // set once the run is settled
}

// EgressSummary describes a run's egress log.
type EgressSummary struct {
	// Blocked has up to 10 entries of allowOut that would have allowed traffic that was blocked.
	Blocked []string `json:"blocked,omitempty"`
}

// RunError explains the failure of a run.
type RunError struct {
	Code    string `json:"code"`
	Message string `json:"message"`
	Remedy  string `json:"remedy"`
}

// RunUsage is the total of a run's model requests.
type RunUsage struct {
	InputTokens  int64 `json:"inputTokens"`
	OutputTokens int64 `json:"outputTokens"`
	Requests     int64 `json:"requests"`
	// EstimatedTokens is how many of the input and output tokens are estimated from the size of the
	// text, because the model reported no count, as for a cancelled request.
	EstimatedTokens int64 `json:"estimatedTokens,omitempty"`
}

// Settled reports whether the run's status and delivery are final. Its sandbox
// may still be in the process of being removed.
func (r Run) Settled() bool { return r.Phase == "releasing" || r.Phase == "done" }

// Succeeded reports whether the run completed and delivered its Revision.
func (r Run) Succeeded() bool { return r.Status == "completed" && r.Delivery.Revision != nil }

// CreateRun starts a run and returns without waiting for it.
func (c *Client) CreateRun(ctx context.Context, r RunRequest) (Run, error) {
	return callFor[Run](ctx, c, http.MethodPost, "/runs", r)
}

// GetRun returns a run.
func (c *Client) GetRun(ctx context.Context, id string) (Run, error) {
	return callFor[Run](ctx, c, http.MethodGet, apiPath("runs", id), nil)
}

// RunEgress returns the log of a run's outbound traffic, also after its sandbox is
// gone. For a run in progress, it lacks the last few seconds.
func (c *Client) RunEgress(ctx context.Context, id string) (client.EgressLog, error) {
	return callFor[client.EgressLog](ctx, c, http.MethodGet, apiPath("runs", id, "egress"), nil)
}

// Runs iterates over the tenant's runs, newest first. An error ends the iteration.
func (c *Client) Runs(ctx context.Context) iter.Seq2[Run, error] { return items[Run](ctx, c, "/runs") }

// WaitRun returns a run once it is settled. A run that failed is not an error;
// see [Run.Succeeded].
func (c *Client) WaitRun(ctx context.Context, id string) (Run, error) {
	for event, err := range c.Follow(ctx, id, NoEntries) {
		if err != nil {
			return Run{}, err
		}
		if event.Run != nil && event.Run.Settled() {
			return *event.Run, nil
		}
	}
	return c.GetRun(ctx, id)
}

// EndRun asks the agent to stop and the run to deliver its Revision. It
// interrupts a turn in progress and discards queued messages.
func (c *Client) EndRun(ctx context.Context, id string) (Run, error) {
	return callFor[Run](ctx, c, http.MethodPost, apiPath("runs", id, "thread", "end"), struct{}{})
}

// CancelRun is like [Client.EndRun], but the run's status becomes cancelled.
// With force, which only administrators may use, the sandbox is stopped at once
// and nothing is delivered.
func (c *Client) CancelRun(ctx context.Context, id string, force bool) (Run, error) {
	return callFor[Run](ctx, c, http.MethodPost, apiPath("runs", id, "cancel"), map[string]bool{"force": force})
}

// DeleteRun deletes a run, and cancels it without a delivery if it is in
// progress. version is the run's current Version.
func (c *Client) DeleteRun(ctx context.Context, id string, version int64) error {
	return c.call(ctx, http.MethodDelete, apiPath("runs", id), map[string]int64{"version": version}, nil)
}
