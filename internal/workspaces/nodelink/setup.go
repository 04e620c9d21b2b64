package nodelink

// GatewaySetup is the route of a session's setup. POST /setup/EXECUTION takes a [SetupProgress].
// GET, PUT and DELETE /setup/EXECUTION/cache use the cache entry that the first progress named;
// PUT is as for [GatewayObject].
const GatewaySetup = "/setup/"

// Setup says how to prepare the sandbox before the agent starts.
type Setup struct {
	Command        string `json:"command,omitempty"` // empty: the repository's script, if it has one
	TimeoutSeconds int64  `json:"timeoutSeconds"`
	CacheBytes     int64  `json:"cacheBytes,omitempty"` // of the largest cache entry; 0: the cache is off
	NoCache        bool   `json:"noCache,omitempty"`    // run the script, and replace its cache entry
	// BaseOnly forbids running setup on the work of the prior Revision.
	BaseOnly bool `json:"baseOnly,omitempty"`
	// NewScript allows a script that the prior Revision has added or changed.
	NewScript bool `json:"newScript,omitempty"`
}

// RevisionSources is the first [Revision] whose cached setups depend on the files that they read.
const RevisionSources = 4

// RevisionStart is the first [Revision] that runs start commands.
const RevisionStart = 4

// StartScript is the path of a repository's start script.
const StartScript = ".paddock/start.sh"

// StartCommands start a session's services, after its setup.
type StartCommands struct {
	Command        string `json:"command,omitempty"` // empty: [StartScript], if it exists and the session has a [Setup]
	TimeoutSeconds int64  `json:"timeoutSeconds"`
	// Optional runs first. If it fails, or has not ended after OptionalSeconds, the session only warns.
	Optional        string `json:"optional,omitempty"`
	OptionalSeconds int64  `json:"optionalSeconds,omitempty"`
}

// Values of [SetupProgress.Status].
const (
	SetupRunning   = "running"
	SetupSucceeded = "succeeded"
	SetupCached    = "cached"
	SetupFailed    = "failed"
)

// SetupProgress is a step of a setup. While it is running, the session has no model. Any other status is
// final, and restores the agent's network policy.
type SetupProgress struct {
	Status string `json:"status"`
	// Inputs is a digest of the repository's identity, the script and the lock files. Once a step
	// lacks or changes it, the session cannot use the cache.
	Inputs string `json:"inputs,omitempty"`
	// Network asks for the network policy of setup.
	Network bool `json:"network,omitempty"`
	// Suspend closes the cache, and restores the agent's network policy until a later step asks for setup's.
	Suspend bool `json:"suspend,omitempty"`
}

// SetupAccess is the response to a [SetupProgress].
type SetupAccess struct {
	Internet bool `json:"internet,omitempty"` // the sandbox has internet access now
	// Policy identifies the network policy of setup, whether or not it is in effect.
	Policy string `json:"policy,omitempty"`
	// Suspended confirms [SetupProgress.Suspend].
	Suspended bool `json:"suspended,omitempty"`
}
