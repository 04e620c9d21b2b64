package nodelink

// GatewayCheck is the route by which a delivery starts its run's check. POST /check/EXECUTION takes a
// [Result] that describes the uploaded Revision, and returns a [CheckPermit] once that Revision is saved.
const GatewayCheck = "/check/"

// Check is a command that the delivery of a session runs on the saved work.
type Check struct {
	Command        string `json:"command"`
	TimeoutSeconds int64  `json:"timeoutSeconds"`
}

// CheckPermit says whether to run the check. A run that did not complete has none.
type CheckPermit struct {
	Run bool `json:"run"`
}

// Values of [CheckResult.State].
const (
	CheckPassed   = "passed"
	CheckFailed   = "failed"
	CheckTimedOut = "timed_out"
	CheckNotRun   = "not_run"
)

// MaxCheckOutput is the maximum size of [CheckResult.Output] in bytes.
const MaxCheckOutput = 8 << 10

// CheckResult is the outcome of a [Check].
type CheckResult struct {
	State        string `json:"state"`
	ExitCode     int32  `json:"exitCode,omitempty"`
	Milliseconds int64  `json:"milliseconds,omitempty"`
	Output       string `json:"output,omitempty"` // its end, or why the check did not run
}
