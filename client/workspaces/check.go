package workspaces

// CheckResult is the result of [RunRequest.Check]. It does not affect the run's status. The
// final result is also the record of the thread's last entry, whose kind is "check".
type CheckResult struct {
	State        string `json:"state"`    // running, passed, failed, timed_out or not_run
	ExitCode     int    `json:"exitCode"` // not 0 only in the state failed
	Milliseconds int64  `json:"milliseconds"`
	// Output is the last 8 KiB of the command's output; treat it as untrusted. In the
	// state not_run it is the reason.
	Output string `json:"output"`
}

// CheckPassed reports whether the run has a check, and its Revision passed it.
func (r Run) CheckPassed() bool { return r.CheckResult != nil && r.CheckResult.State == "passed" }
