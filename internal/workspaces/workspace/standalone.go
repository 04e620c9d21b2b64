package workspace

import (
	"cmp"
	"fmt"
	"path"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
)

const (
	// DefaultRef stands for a repository's default branch. Only implicit Projects accept it.
	DefaultRef = "HEAD"

	uploadScheme = "paddock-upload://"
	maxTimeout   = 30 * 24 * 60 * 60 // seconds
)

// UploadURL returns the URL of an uploaded file.
func UploadURL(sha256 string) string { return uploadScheme + sha256 }

// UploadDigest returns the SHA-256 in the URL of an uploaded file. ok is false for any other URL.
func UploadDigest(address string) (sha256 string, ok bool) {
	sha256, ok = strings.CutPrefix(address, uploadScheme)
	return sha256, ok && sha256Pattern.MatchString(sha256)
}

func isUpload(address string) bool {
	_, ok := UploadDigest(address)
	return ok
}

// RunOptions are the settings of a standalone run. Zero values are defaults.
type RunOptions struct {
	Repository     string
	RepositoryName string `json:",omitzero"` // for display, since an upload's URL has only a digest
	Credential     string
	Template       string
	CPUMillis      int64
	MemoryBytes    int64
	Network        string // the sandbox API's network policy, as JSON
	PrivateNetwork bool   // Network allows private addresses
	MCP            string `json:",omitzero"` // see EncodeMCP; the cloud role encrypts it in a run
	TokenBudget    int64
	TimeoutSeconds int64 // from the dispatch of the session
	KeepOpen       bool  // the session waits for messages after its turn

	Publish      *PublishOptions `json:",omitzero"`
	Confidential string          `json:",omitzero"` // the URL of a confidential issue that the run or one before it was given
	Committer    GitIdentity     `json:",omitzero"` // default: the author

	DiskBytes      int64        `json:",omitzero"`
	SilenceSeconds int64        `json:",omitzero"` // maximum time that a turn may produce no output
	Setup          SetupOptions `json:",omitzero"`
	Start          StartOptions `json:",omitzero"`

	CheckOptions   CheckOptions `json:",omitzero"`
	NoConversation bool         `json:",omitzero"` // a resumed run's agent does not get the earlier conversation
}

// Task is a request for a standalone run.
type Task struct {
	RunOptions
	Ref, Agent, Model string
	Git               GitIdentity
	Prompt            string
	Operator          bool // the caller used the operator's API key
}

// Inherit fills the task's unset fields, except KeepOpen, from the run that it resumes.
// project is that run's Project.
func (k *Task) Inherit(prior *Run, project *Project) error {
	if prior.Delivery.Revision == nil {
		remedy := "wait for it with `paddock run wait " + string(prior.ID) + "`"
		if prior.Delivery.State != DeliveryPending {
			remedy = "start without --resume"
			if prior.Resumes != "" {
				remedy = "resume the run before it with --resume " + string(prior.Resumes)
			}
		}
		return &fault.Error{Code: fault.StateConflict, Message: fmt.Sprintf("run %s has no Revision to resume from", prior.ID), Remedy: remedy}
	}
	prev := prior.Options
	switch k.Repository = cmp.Or(k.Repository, project.Repository); {
	case k.Repository == project.Repository:
		k.Ref, k.Credential = cmp.Or(k.Ref, prior.Ref), cmp.Or(k.Credential, prev.Credential, project.CredentialRef)
		k.RepositoryName = cmp.Or(k.RepositoryName, prev.RepositoryName)
	case !isUpload(k.Repository) && !isUpload(project.Repository): // a bundle's URL does not identify its repository
		return &fault.Error{
			Code: fault.InvalidInput, Message: fmt.Sprintf("run %s worked on %s", prior.ID, project.Repository), Remedy: "resume it without --repo",
		}
	}
	if k.Publish == nil && prev.Publish != nil && !isUpload(k.Repository) {
		k.Publish = &PublishOptions{}
	}
	k.Confidential = cmp.Or(k.Confidential, prev.Confidential)
	k.Network = cmp.Or(k.Network, prev.Network)
	k.Agent, k.Model = cmp.Or(k.Agent, prior.AgentName()), cmp.Or(k.Model, prior.ModelBinding)
	k.Git = GitIdentity{Name: cmp.Or(k.Git.Name, prior.Git.Name), Email: cmp.Or(k.Git.Email, prior.Git.Email)}
	k.Template, k.MCP = cmp.Or(k.Template, prev.Template), cmp.Or(k.MCP, prev.MCP)
	k.CPUMillis, k.MemoryBytes = cmp.Or(k.CPUMillis, prev.CPUMillis), cmp.Or(k.MemoryBytes, prev.MemoryBytes)
	k.TokenBudget, k.TimeoutSeconds = cmp.Or(k.TokenBudget, prev.TokenBudget), cmp.Or(k.TimeoutSeconds, prev.TimeoutSeconds)
	k.DiskBytes, k.SilenceSeconds = cmp.Or(k.DiskBytes, prev.DiskBytes), cmp.Or(k.SilenceSeconds, prev.SilenceSeconds)
	k.Setup.inherit(prior)
	k.Start.inherit(prev.Start)
	k.CheckOptions.inherit(prev.CheckOptions)
	return nil
}

// Check validates the task's prompt and options.
func (k *Task) Check() error {
	o := k.RunOptions
	switch {
	case strings.TrimSpace(k.Prompt) == "":
		return fault.New(fault.InvalidInput, "the prompt is empty")
	case o.Repository == "":
		return &fault.Error{Code: fault.InvalidInput, Message: "the run has no repository", Remedy: "pass --repo URL_OR_PATH, or --resume RUN"}
	case !strings.HasPrefix(o.Repository, "https://") && !isUpload(o.Repository):
		return &fault.Error{
			Code: fault.InvalidInput, Message: "the repository of a run must be an https:// URL or an uploaded bundle",
			Remedy: "use the repository's https:// URL, or clone it and pass the directory to `paddock run --repo`",
		}
	case o.TimeoutSeconds < 0 || o.TimeoutSeconds > maxTimeout:
		return fault.New(fault.InvalidInput, "timeoutSeconds %d must be between 0 and %d", o.TimeoutSeconds, maxTimeout)
	case o.SilenceSeconds < 0 || o.SilenceSeconds > maxTimeout:
		return fault.New(fault.InvalidInput, "silenceTimeoutSeconds %d must be between 0 and %d", o.SilenceSeconds, maxTimeout)
	case o.DiskBytes != 0 && (o.DiskBytes < 16<<20 || o.DiskBytes > 16<<40):
		return fault.New(fault.InvalidInput, "a disk of %d bytes: must be between 16Mi and 16Ti", o.DiskBytes)
	}
	return cmp.Or(o.Setup.check(), o.Start.check(), o.CheckOptions.validate(), CheckRepository(o.Repository), checkName("the template", cmp.Or(o.Template, "default")),
		checkName("repositoryName", cmp.Or(o.RepositoryName, "default")),
		checkAmount("cpuMillis", o.CPUMillis), checkAmount("memoryBytes", o.MemoryBytes), checkAmount("tokenBudget", o.TokenBudget))
}

// NewImplicitProject adds the active Project for the standalone runs of a repository. It is hidden
// and has no main Workspace.
func NewImplicitProject(c *Change, by Member, repository string) *Project {
	name := cmp.Or(strings.TrimSuffix(path.Base(repository), ".git"), "repository")
	return add(c, &Project{
		ID: ProjectID(c.NewID()), Tenant: by.Tenant, Owner: by.User, Implicit: true, State: ProjectActive, Version: 1, Created: c.Now,
		ProjectSpec: ProjectSpec{Name: truncate(name, MaxID), Repository: repository, DefaultBranch: DefaultRef},
	})
}

// Hidden reports whether users cannot see p. Runs add a Project for every upload and every URL, even
// a mistyped one, so listing those would bury the others and make their names ambiguous.
func (p *Project) Hidden() bool { return p.Implicit }

// NewStandaloneRun creates a standalone run that owns the aggregate's new Workspace. model and prior may be
// nil.
func (a *Aggregate) NewStandaloneRun(k Task, agent *Agent, model *Model, prior *Run) (*Run, error) {
	a.W.Agent = agent.Plugin()
	spec := RunSpec{Kind: StandaloneRun, Plugin: a.W.Agent.ID, Git: k.Git}
	if model != nil {
		spec.ModelBinding = model.Name
	}
	r, err := a.addRun(spec, []string{k.Prompt}, prior)
	if err != nil {
		return nil, err
	}
	if r.Options = k.RunOptions; model != nil {
		r.Budget = model.Budget(k.TokenBudget)
	}
	return r, nil
}

// AgentName returns the name of the run's agent, or its plugin ID if it is not an added agent.
func (r *Run) AgentName() string { return strings.TrimPrefix(r.Plugin, AgentNamespace) }

// KeepsOpen reports whether the run's session waits for messages after its turns.
func (r *Run) KeepsOpen() bool { return r.Kind != StandaloneRun || r.Options.KeepOpen }

// NextTick returns when Tick or a publisher next has work for r, or zero.
func (r *Run) NextTick() time.Time {
	if p := r.Publication; p.Pending() && !p.Due.IsZero() && (r.TickAt.IsZero() || p.Due.Before(r.TickAt)) {
		return p.Due
	}
	if r.hasDeadline() && r.Deadline.Before(r.TickAt) {
		return r.Deadline
	}
	return r.TickAt
}

func (r *Run) hasDeadline() bool { return !r.Deadline.IsZero() && r.Thread.open() }

// Usage is a run's cumulative model usage.
type Usage struct {
	InputTokens, OutputTokens, Requests int64

	EstimatedTokens int64 `json:",omitzero"` // those of the tokens that the model did not report
}

// Tokens returns the count that a budget limits.
func (u Usage) Tokens() int64 { return u.InputTokens + u.OutputTokens }

// RecordUsage counts one model request of session e, even if the session has ended.
func (a *Aggregate) RecordUsage(e *Execution, input, output, estimated int64) error {
	if err := cmp.Or(e.checkSession(), checkAmount("input_tokens", input), checkAmount("output_tokens", output), checkAmount("estimated_tokens", estimated)); err != nil {
		return err
	}
	r := a.Run
	r.Usage = Usage{
		InputTokens: min(r.Usage.InputTokens+input, maxAmount), OutputTokens: min(r.Usage.OutputTokens+output, maxAmount),
		Requests: r.Usage.Requests + 1, EstimatedTokens: min(r.Usage.EstimatedTokens+estimated, maxAmount),
	}
	if r.Warning() != nil { // the model has recovered
		r.Error = nil
	}
	return nil
}

func (e *Execution) checkSession() error {
	if e.Input.Kind != AgentSession {
		return fault.New(fault.DispatchConflict, "execution %q is not an agent session", e.ID)
	}
	return nil
}

// ModelOf returns the name of the model that session e may use now.
func (a *Aggregate) ModelOf(e *Execution) (string, error) {
	switch err := a.CheckPendingSession(e); {
	case err != nil:
		return "", err
	case a.Run.ModelBinding == "":
		return "", &fault.Error{Code: fault.NotFound, Message: "the run has no model", Remedy: "add one with `paddock model add`, and start a new run"}
	}
	return a.Run.ModelBinding, nil
}

// truncate returns at most n bytes of text, as valid UTF-8.
func truncate(text string, n int) string { return strings.ToValidUTF8(text[:min(len(text), n)], "") }
