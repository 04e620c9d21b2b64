package fault

// Failures of a run's setup and start command.
var (
	SetupFailed       = code("setup_failed", ClassConflict, 0, "the run's setup failed, so the agent did not start", "read its output with `paddock run logs -v`, and correct .paddock/setup.sh, --setup or devcontainer.json; --no-setup skips it")
	SetupNeedsNetwork = code("setup_needs_network", ClassConflict, 0, "the run's setup failed to connect, and its network policy is restricted", "allow the hosts that it downloads from with --setup-allow-out HOST, or all public ones with --setup-internet")
	StartFailed       = code("start_failed", ClassConflict, 0, "the run's start command failed, so the agent did not start", "read its output with `paddock run logs -v`, and correct .paddock/start.sh or --start; it must end, and it has only the agent's network; --start true skips it")
)
