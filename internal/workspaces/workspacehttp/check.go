package workspacehttp

import "github.com/paddock-dev/paddock/internal/workspaces/workspace"

// CheckResult is the result of a run's check command. It does not affect the run's status.
type CheckResult struct {
	State        string `json:"state" enum:"running,passed,failed,timed_out,not_run"` // the outcome, or running
	ExitCode     int    `json:"exitCode"`                                             // not 0 only in the state failed
	Milliseconds int64  `json:"milliseconds"`                                         // how long the command took
	// Output is the last 8 KiB of the command's output, which is untrusted. In the state not_run it is the reason.
	Output string `json:"output"`
}

func showCheck(c workspace.CheckResult) *CheckResult {
	if c.State == "" {
		return nil
	}
	return &CheckResult{State: string(c.State), ExitCode: c.ExitCode, Milliseconds: c.Milliseconds, Output: c.Output}
}
