package nodelink

// GatewayAutosave is the route by which a session saves its work before it ends.
//
//   - POST /autosave/EXECUTION/begin returns an [AutosaveTicket].
//   - PUT /autosave/EXECUTION/KEY stores one of its objects, as for [GatewayObject].
//   - POST /autosave/EXECUTION/finish takes an [AutosaveResult].
const (
	GatewayAutosave = "/autosave/"
	AutosaveBegin   = "begin"
	AutosaveFinish  = "finish"
)

// Autosave makes a session save its work periodically and after each turn.
type Autosave struct {
	IntervalSeconds int64 `json:"intervalSeconds"`
	// KeepOpen is set if the session outlasts its last turn. Otherwise the delivery saves that turn.
	KeepOpen bool `json:"keepOpen,omitempty"`
}

// AutosaveTicket describes one autosave.
type AutosaveTicket struct {
	Number int64 `json:"number"`
	Deliver
}

// AutosaveResult ends an autosave. With only a number, it says that the work is that of the previous one.
type AutosaveResult struct {
	Number  int64   `json:"number"`
	Failure string  `json:"failure,omitempty"`
	Commit  string  `json:"commit,omitempty"`
	Bundle  *Object `json:"bundle,omitempty"` // nil if the session has undone its changes
	History *Object `json:"history,omitempty"`
}
