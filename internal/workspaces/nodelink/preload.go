package nodelink

// SetupPreload follows the route of a session's setup. A POST of a [Preload] there asks for a checkpoint
// from which similar runs can start. It has the session's agent package and cached setup, unpacked,
// and nothing from the session's sandbox.
const SetupPreload = "preload"

// Preload names the cached setup for a checkpoint.
type Preload struct {
	Inputs string `json:"inputs,omitempty"` // as in [SetupProgress]; empty if there is none
}

// The input of such a checkpoint is a tar archive with these entries, in this order.
const (
	PreloadPackage = "package-" // followed by its SHA-256
	PreloadSetup   = "setup-"   // followed by [Preload.Inputs]; optional
)
