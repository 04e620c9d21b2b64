package nodelink

// GatewayHistory is the route of the histories of the runs before a session. GET /history/EXECUTION/0 returns
// that of the resumed run, and higher numbers those of its ancestors, until the error not_found.
const GatewayHistory = "/history/"

// RevisionEarlier is the first [Revision] whose sessions have [Earlier].
const RevisionEarlier = 3

// Earlier makes a session give its agent the conversation of the runs before it.
type Earlier struct {
	Task    string `json:"task,omitempty"`    // the resumed run's prompt, in case its history lacks that
	Outcome string `json:"outcome,omitempty"` // how the resumed run ended
}
