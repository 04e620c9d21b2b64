package fault

// Agents and their packages.
var (
	AgentStartFailed    = code("agent_start_failed", ClassInvalid, 0, "the agent did not start or did not open a session", "check that the agent's command speaks ACP version 1 on stdin and stdout, and that the template has what it needs")
	AgentStartTimedOut  = code("agent_start_timed_out", ClassUnavailable, 0, "the agent was still running, but had not opened a session in time", "for a busy host or a slow MCP server, try again with more --cpu, or ask the operator to raise controller.agent_start_timeout; a new custom agent may be waiting for input other than ACP")
	AgentTurnFailed     = code("agent_turn_failed", ClassUnavailable, 0, "the agent responded to a prompt with an error, usually one from its model", "fix what the message names, such as the model's key, rate limit or token budget, then continue with `paddock run --resume`")
	AgentExited         = code("agent_exited", ClassUnavailable, 0, "the agent exited or closed its output before the session ended", "read the agent's output in the message; if the agent was killed, give the run more memory")
	AgentOutputInvalid  = code("agent_output_invalid", ClassInvalid, 0, "the agent wrote something other than an ACP message to stdout", "make the agent write one JSON-RPC message a line to stdout, and its logs to stderr")
	AgentOutputLimit    = code("agent_output_limit", ClassInvalid, 0, "the agent's output exceeded the limit of a message or of a session", "make the agent write less, or continue in a new session with `paddock run --resume`")
	AgentUnresponsive   = code("agent_unresponsive", ClassUnavailable, 0, "the agent did not stop its turn when asked, so it was killed", "check the run's last changes, which may be incomplete")
	AgentPackageInvalid = code("agent_package_invalid", ClassInvalid, 0, "the agent package is damaged, too large, or has an invalid manifest or entry", "correct what the message names, then run `paddock agent add` again")
	AgentDownloadFailed = code("agent_download_failed", ClassUnavailable, 0, "an agent could not be downloaded from the npm registry, or did not match its pinned checksum", "check the network, and the registry in npm_config_registry or ~/.npmrc")
)
