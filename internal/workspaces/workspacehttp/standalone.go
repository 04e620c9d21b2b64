package workspacehttp

import (
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	"github.com/paddock-dev/paddock/internal/workspaces/forge"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// RunSettings are the fields that the request for a standalone run shares with a Run.
type RunSettings struct {
	Prompt         string                `json:"prompt,omitempty"`         // the agent's task; a Run has its first 200 bytes, and the thread's first entry all of it
	Repository     string                `json:"repository,omitempty"`     // an https URL, or paddock-upload://SHA256
	RepositoryName string                `json:"repositoryName,omitempty"` // shown instead of the URL, such as an upload's directory
	Ref            string                `json:"ref,omitempty"`            // a branch; default HEAD
	Credential     string                `json:"credential,omitempty"`     // a Git credential's name; default: the one for the repository's host
	Agent          string                `json:"agent,omitempty"`          // an agent's name; default: the only one
	Model          string                `json:"model,omitempty"`          // a model's name; default: the only one that the agent supports
	Template       string                `json:"template,omitempty"`       // the sandbox's template, which needs git; default: controller.template
	CPUMillis      int64                 `json:"cpuMillis,omitempty"`      // thousandths of a core; default: controller.cpu_millis
	MemoryBytes    int64                 `json:"memoryBytes,omitempty"`    // the sandbox's memory; default: controller.memory_mib
	Network        *client.NetworkConfig `json:"network,omitempty"`        // the agent's network policy; the model and the repository need no rule
	MCP            *RunMCP               `json:"mcp,omitempty"`            // MCP servers for the agent
	TokenBudget    int64                 `json:"tokenBudget,omitempty"`    // the most input and output tokens; the model's budget is the default and the maximum
	Resume         workspace.RunID       `json:"resume,omitempty"`         // ID of a run to continue, which supplies every unset field except prompt and keepOpen
	KeepOpen       bool                  `json:"keepOpen,omitempty"`       // wait for messages after the agent has answered, instead of ending
	TimeoutSeconds int64                 `json:"timeoutSeconds,omitempty"` // stops the agent this long after the start of its session
	Publish        *RunPublish           `json:"publish,omitempty"`        // when the run completes, open or update a draft pull request
	GitName        string                `json:"gitName,omitempty"`        // the author's name in the agent's commits
	GitEmail       string                `json:"gitEmail,omitempty"`       // the author's email address in the agent's commits

	Check               string `json:"check,omitempty"`               // a shell command that runs on the saved work; see checkResult
	CheckTimeoutSeconds int64  `json:"checkTimeoutSeconds,omitempty"` // timeout of Check; default 900, at most 3600
	NoConversation      bool   `json:"noConversation,omitempty"`      // with resume, the agent does not get the earlier conversation

	DiskBytes             int64     `json:"diskBytes,omitempty"`             // size of the writable layer; default: the template's
	SilenceTimeoutSeconds int64     `json:"silenceTimeoutSeconds,omitempty"` // how long the agent may be silent in a turn; default: controller.silence_timeout
	Setup                 *RunSetup `json:"setup,omitempty"`                 // how to install dependencies before the agent starts

	Start         string `json:"start,omitempty"`         // a shell command that starts services, with sudo; default: the repository's .paddock/start.sh
	StartOptional string `json:"startOptional,omitempty"` // runs before start, and only warns if it fails or does not end
}

// RunSetup configures how a run prepares its sandbox before the agent starts.
type RunSetup struct {
	Command  string                `json:"command,omitempty"`  // a shell command; default: the repository's .paddock/setup.sh
	Network  *client.NetworkConfig `json:"network,omitempty"`  // merged into the run's policy while setup runs
	NoCache  bool                  `json:"noCache,omitempty"`  // run it even if it is cached, and replace its cached files
	Disabled bool                  `json:"disabled,omitempty"` // run no setup, and not the repository's start script
}

// StartRunRequest gives a prompt to an added agent.
type StartRunRequest struct{ RunSettings }

func showSettings(req *request, r *workspace.Run) RunSettings {
	o := r.Options
	out := RunSettings{
		Prompt: r.Title, Repository: o.Repository, Ref: r.Ref, Credential: o.Credential, Agent: r.AgentName(), Model: r.ModelBinding,
		Template: o.Template, CPUMillis: o.CPUMillis, MemoryBytes: o.MemoryBytes, TokenBudget: r.Budget, Resume: r.Resumes,
		KeepOpen: r.KeepsOpen(), TimeoutSeconds: o.TimeoutSeconds, GitName: r.Git.Name, GitEmail: r.Git.Email,
		DiskBytes: o.DiskBytes, SilenceTimeoutSeconds: o.SilenceSeconds,
	}
	out.Publish = (*RunPublish)(o.Publish)
	out.RepositoryName = o.RepositoryName
	out.Check, out.CheckTimeoutSeconds, out.NoConversation = o.CheckOptions.Command, o.CheckOptions.TimeoutSeconds, o.NoConversation
	out.Start, out.StartOptional = o.Start.Command, o.Start.Optional
	out.MCP = showMCP(req, r)
	out.Network, _ = netpolicy.Decode(o.Network) // Encode wrote it
	if s := o.Setup; s != (workspace.SetupOptions{}) {
		out.Setup = &RunSetup{Command: s.Command, NoCache: s.NoCache, Disabled: s.Disabled}
		out.Setup.Network, _ = netpolicy.Decode(s.Network) // likewise
	}
	if req.principal.readOnly {
		out.hideValues()
	}
	return out
}

func startRun(r *request, in StartRunRequest) cloud.StartRun {
	network, err := netpolicy.Encode(in.Network)
	if err != nil {
		r.reject(fieldError{err, "network"})
	}
	var setup workspace.SetupOptions
	if s := in.Setup; s != nil {
		setup = workspace.SetupOptions{Command: s.Command, NoCache: s.NoCache, Disabled: s.Disabled}
		if setup.Network, err = netpolicy.Encode(s.Network); err != nil {
			r.reject(fieldError{err, "setup.network"})
		}
	}
	return cloud.StartRun{Resume: in.Resume, InOperatorTenant: r.inOperatorTenant, Task: workspace.Task{
		Operator: r.principal.operator,
		Prompt:   in.Prompt, Ref: in.Ref, Agent: in.Agent, Model: in.Model, Git: workspace.GitIdentity{Name: in.GitName, Email: in.GitEmail},
		RunOptions: workspace.RunOptions{
			CheckOptions: workspace.CheckOptions{Command: in.Check, TimeoutSeconds: in.CheckTimeoutSeconds}, NoConversation: in.NoConversation,
			Start: workspace.StartOptions{Command: in.Start, Optional: in.StartOptional},

			Publish: (*workspace.PublishOptions)(in.Publish), Confidential: forge.ConfidentialSource(in.Prompt),
			Repository: in.Repository, Credential: in.Credential, Template: in.Template, CPUMillis: in.CPUMillis, MemoryBytes: in.MemoryBytes,
			RepositoryName: in.RepositoryName,
			Network:        network, TokenBudget: in.TokenBudget, TimeoutSeconds: in.TimeoutSeconds, KeepOpen: in.KeepOpen, MCP: readMCP(r, in.MCP),
			DiskBytes: in.DiskBytes, SilenceSeconds: in.SilenceTimeoutSeconds, Setup: setup,
			PrivateNetwork: network != "" && netpolicy.OpensPrivate(in.Network), // part of stored idempotency fingerprints
		},
	}}
}

// Usage is a run's cumulative model usage.
type Usage struct {
	InputTokens  int64 `json:"inputTokens"`  // tokens sent to the model
	OutputTokens int64 `json:"outputTokens"` // tokens that the model generated
	Requests     int64 `json:"requests"`     // number of model requests
	// EstimatedTokens is how many of the input and output tokens are estimated from the size of the
	// text, because the model reported no count, as for a cancelled request.
	EstimatedTokens int64 `json:"estimatedTokens,omitempty"`
}

// Failure explains why a run, its delivery or a Workspace's operation failed.
type Failure struct {
	Code    string `json:"code"`    // stable identifier of the error
	Message string `json:"message"` // what failed
	Remedy  string `json:"remedy"`  // what to do about it
}
