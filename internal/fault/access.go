package fault

// The codes of commands and connections to a running sandbox.
var (
	ExecTimeout  = code("exec_timeout", Unavailable, 130595, "the command ran longer than its timeout and was killed", "raise the timeout with --timeout or timeout_ms, or run the command with --detach")
	LoopbackOnly = code("port_loopback_only", Conflict, 0, "the server listens only on the sandbox's loopback interface, and its port is not exposed", "expose the port with `paddock sandbox update --port`, or bind the server to 0.0.0.0")
)
