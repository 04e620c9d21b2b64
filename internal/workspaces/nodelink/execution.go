package nodelink

// Input is the task of an execution. Exactly one field is set.
type Input struct {
	Clone   *Clone   `json:"clone,omitempty"`
	Install []Plugin `json:"install,omitempty"`
	Remove  []Plugin `json:"remove,omitempty"`
	Session *Session `json:"session,omitempty"`
	Deliver *Deliver `json:"deliver,omitempty"`
}

// Clone checks out a branch in [CheckoutDir].
type Clone struct {
	Repository string `json:"repository"`       // recorded as the remote "origin"; the Node fetches through the gateway
	Bundle     bool   `json:"bundle,omitempty"` // the repository was uploaded as a bundle
	Branch     string `json:"branch"`           // HEAD means the repository's default branch
}

// Plugin is an agent package to install or remove.
type Plugin struct {
	ID      string `json:"id"`
	Version string `json:"version"`
	// SHA256 maps a target triple, or "" for a universal package, to the package's digest.
	SHA256 map[string]string `json:"sha256,omitempty"`
}

// Session runs an agent in the checkout.
type Session struct {
	RunID         string `json:"runId"`
	PluginID      string `json:"pluginId"`
	PluginVersion string `json:"pluginVersion"`
	GitName       string `json:"gitName"`
	GitEmail      string `json:"gitEmail"`
	Turn          Turn   `json:"turn"`
	Prior         *Prior `json:"prior,omitempty"`
	Model         bool   `json:"model,omitempty"` // the gateway serves a model for this session

	Check   *Check   `json:"check,omitempty"`   // nil: none
	Earlier *Earlier `json:"earlier,omitempty"` // nil: the agent gets no earlier conversation

	MCPServers []MCPServer `json:"mcpServers,omitempty"`

	AgentStartSeconds int64 `json:"agentStartSeconds,omitempty"` // for each request that opens the session; 0: the Node's default

	CommitterName  string `json:"committerName,omitempty"` // default: GitName
	CommitterEmail string `json:"committerEmail,omitempty"`

	Start *StartCommands `json:"start,omitempty"` // nil: only the repository's script, with the timeout of Setup

	Setup          *Setup    `json:"setup,omitempty"`          // nil: none
	SilenceSeconds int64     `json:"silenceSeconds,omitempty"` // that a turn may be silent; 0: no limit
	Autosave       *Autosave `json:"autosave,omitempty"`       // nil: none
}

// Turn is one message from the user.
type Turn struct {
	ID   string   `json:"id"`
	Text []string `json:"text"`
}

// Prior is the Revision that a run continues from.
type Prior struct {
	FinalCommit string  `json:"finalCommit"`
	Bundle      *Object `json:"bundle,omitempty"`
}

// Deliver saves the work and the history of an ended session.
type Deliver struct {
	SessionID  string `json:"sessionId"` // the session's execution
	BaseCommit string `json:"baseCommit"`
	Ref        string `json:"ref"`
	BundleKey  string `json:"bundleKey"`
	HistoryKey string `json:"historyKey"`
	Prior      *Prior `json:"prior,omitempty"`
}

// Object is an object in the cloud role's store.
type Object struct {
	Key    string `json:"key"`
	Size   uint64 `json:"size"`
	SHA256 string `json:"sha256"`
}

// Result is the outcome of an execution. Reasons are the control contract's enum values for
// that kind of execution, in lowercase and without their prefix, such as branch_not_found.
type Result struct {
	// Incarnation is the incarnation that recorded the result.
	Incarnation string `json:"incarnation"`
	// Reason says why the execution failed. A session always has one: why it ended.
	Reason string `json:"reason,omitempty"`
	// Detail is a code that refines the reason of a session, such as agent_start_failed.
	Detail string `json:"detail,omitempty"`
	// Error explains a failure to the user.
	Error *Error `json:"error,omitempty"`

	Commit  string         `json:"commit,omitempty"` // of a clone, or the final commit of a delivery
	Plugins []PluginResult `json:"plugins,omitempty"`
	Bundle  *Object        `json:"bundle,omitempty"` // nil if a delivery found no changes
	History *Object        `json:"history,omitempty"`
	Check   *CheckResult   `json:"check,omitempty"` // of a delivery
}

// PluginResult is the outcome for one plugin.
type PluginResult struct {
	ID     string `json:"id"`
	Reason string `json:"reason,omitempty"` // empty on success
	Error  *Error `json:"error,omitempty"`
}
