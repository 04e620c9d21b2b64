// Package nodelink defines the protocol between a controller and the Node in a sandbox.
//
// The controller opens two connections to the guest's port, each with
// "GET /node?link=KIND&epoch=N", the guest's access token, and "Upgrade: paddock-node".
// After the 101 response both carry unencrypted HTTP/2:
//
//   - On the control link the Node is the server. Bodies are JSON.
//   - On the gateway link the controller is the server. It carries the Node's model, Git,
//     package and Revision traffic, so the sandbox needs no network rule and no secret.
//
// A new link replaces the previous one of its kind, unless its lease epoch is lower. A lost
// link fails no execution. The types are plain JSON because every sandbox loads the guest,
// which therefore must not link gRPC. A controller must treat all that a Node sends as untrusted.
package nodelink

// Version is the protocol version, which is also reported to the cloud role.
const Version = 1

// Revision counts the compatible additions to [Version]. Revision 1 has setup and the silence limit.
// Revision 2 has autosaves, and trusts the egress proxy even if the rules arrive after its start.
// Revision 3 has MCP servers, checks and the earlier conversation.
// Revision 4 has start commands, the committer and the limit on an agent's start, and caches a setup with what it read.
const Revision = 4

// RevisionCommitter is the first [Revision] that honors Session.CommitterName.
const RevisionCommitter = 4

// The upgrade request on the guest's port.
const (
	PathUpgrade = "/node"
	Upgrade     = "paddock-node"
	LinkControl = "control"
	LinkGateway = "gateway"
)

// Routes of the control link. All are POST and idempotent. A failure has a status other
// than 200 and an [Error] as its body.
const (
	PathHello   = "/hello"   // [Hello] -> [Welcome]; the first call on each control link
	PathStatus  = "/status"  // no body -> [Status]; also the heartbeat
	PathBind    = "/bind"    // [Binding] -> [Status]
	PathStart   = "/start"   // [Start] -> [Execution]
	PathCommand = "/command" // [Command] -> [CommandResult], after the command is in the journal
	PathEvents  = "/events"  // no body -> one [Event] per line until the link closes
	PathAck     = "/ack"     // [Ack] -> no body
)

// Routes of the gateway link. Each prefix is followed by the id of a running execution, and the
// controller allows only what that execution's input calls for.
//
// A failure of the gateway itself has the header [HeaderError]. A 503 with it means that the
// Node should try again. On the model route its body is in the error format of the model's
// protocol; on the others it is an [Error].
const (
	// GatewayModel: POST /model/EXECUTION/v1/{chat/completions,responses,messages}.
	// GET /model/EXECUTION returns the session's [Model].
	GatewayModel = "/model/"
	// GatewayGit: GET /git/EXECUTION/info/refs and POST /git/EXECUTION/git-upload-pack, for a clone,
	// and for a session that needs the base of its prior Revision.
	// GET /git/EXECUTION/bundle returns the repository if it was uploaded as a bundle.
	GatewayGit = "/git/"
	// GatewayPackage: GET /package/EXECUTION/SHA256.
	GatewayPackage = "/package/"
	// GatewayObject: GET /object/EXECUTION/KEY returns the bundle of a prior Revision. PUT stores an
	// object of a delivery, and needs Content-Length and [HeaderSHA256].
	GatewayObject = "/object/"

	HeaderError  = "Paddock-Error" // a fault code
	HeaderSHA256 = "Paddock-Sha256"
)

// Limits that both ends enforce.
const (
	MaxRecord  = 256 << 10 // bytes of a thread record
	MaxMessage = 2 << 20   // bytes of any JSON message, or of one line of the event stream
	Window     = 256       // events of one execution that are sent and not acknowledged
)

// Paths in the sandbox.
const (
	// WorkspaceDir is where a Workspace's volume is mounted, if it has one.
	WorkspaceDir = "/workspace"
	// CheckoutDir is the checkout.
	CheckoutDir = WorkspaceDir + "/repo"
	// Profile is a shell script that sets the agent's HOME and PATH, and the variables of its setup.
	Profile = WorkspaceDir + "/.paddock/profile"
	// StateDir has the Node's socket and journal.
	StateDir = "/.paddock/node"
)

// The agent and all git commands run as this user, who owns the checkout and needs no passwd entry.
const (
	AgentUID = 1000
	AgentGID = 1000
)

// DevcontainerVariable is 1 in the template of a dev container. There, the agent has the groups and
// the home directory of the template's account with AgentUID.
const DevcontainerVariable = "PADDOCK_DEVCONTAINER"

// Error is a failure with a fault code.
type Error struct {
	Code    string `json:"code"`
	Message string `json:"message"`
}

func (e *Error) Error() string { return e.Message + ": " + e.Code }

// Hello names the Node. The first one fixes the id; a different id later is an error.
type Hello struct {
	Version int    `json:"version"`
	NodeID  string `json:"nodeId"`
}

// Welcome describes the Node.
type Welcome struct {
	Version     int    `json:"version"`
	Incarnation string `json:"incarnation"` // new at each start of the Node's process
	Revision    int    `json:"revision,omitempty"`
	Status
}

// Status lists the executions that are running or have events that are not acknowledged.
// The Node is idle if there are none.
type Status struct {
	Unfinished []string `json:"unfinished,omitempty"`
}

// Binding says whose input the Node accepts. The Node stores it and rejects a lower control epoch.
// Closed input stays closed within a control epoch.
type Binding struct {
	ControlEpoch   int64 `json:"controlEpoch"`
	ControlVersion int64 `json:"controlVersion"`
	InputClosed    bool  `json:"inputClosed,omitempty"`
}

// Start starts an execution once. Repeating it with the same input reports the execution's state;
// a different input is an error.
type Start struct {
	ExecutionID string  `json:"executionId"`
	Permit      Binding `json:"permit"`
	Input       Input   `json:"input"`
}

// Execution is the state of an execution.
type Execution struct {
	Completed bool `json:"completed"`
}

// Command is a user's message to a session, or a request to end it. The Node applies each id once.
type Command struct {
	CommandID   string `json:"commandId"`
	ExecutionID string `json:"executionId"`
	Turn        *Turn  `json:"turn,omitempty"`
	End         string `json:"end,omitempty"` // user_ended, idle_timeout or cancelled
}

// CommandResult reports whether the session took a command. One that has ended does not.
type CommandResult struct {
	Accepted bool `json:"accepted"`
}

// Event is a thread record or the result of an execution. Sequences start at 1 in each execution
// and have no gaps, and the result is last. The stream starts at each execution's lowest
// unacknowledged event, and a repeated event has the same bytes.
type Event struct {
	ExecutionID string  `json:"executionId"`
	Sequence    uint64  `json:"sequence"`
	TurnID      string  `json:"turnId,omitempty"`
	Record      string  `json:"record,omitempty"` // a JSON object
	Truncated   bool    `json:"truncated,omitempty"`
	Result      *Result `json:"result,omitempty"`
}

// Ack lets the Node discard an execution's events up to and including a sequence.
type Ack struct {
	ExecutionID string `json:"executionId"`
	Through     uint64 `json:"through"`
}
