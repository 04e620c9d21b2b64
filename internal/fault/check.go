package fault

// The check of a run.
var (
	CheckFailed = code("check_failed", ClassConflict, 0, "the run's work is saved, but its check failed or timed out", "read the check's output with `paddock run logs -v RUN`; `paddock run --resume RUN` gives it to the agent")
	CheckNotRun = code("check_not_run", ClassConflict, 0, "the run's work is saved, but its check has no result", "fix what the message names, or fetch the work and run the check yourself")
)
