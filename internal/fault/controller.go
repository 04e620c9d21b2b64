package fault

// The codes of the controller role.
var (
	GuestOutdated     = code("guest_outdated", ClassConflict, 0, "the sandbox's guest is too old for this operation", "upgrade its host, and create a new sandbox or resume with --files-only; build a template with --envd again without it")
	NodeFailed        = code("node_failed", ClassUnavailable, 0, "the Node in the sandbox did not start, or rejected a request", "check that the template has a writable root filesystem with free space, and that the sandbox has enough memory")
	NodeProtocolError = code("node_protocol_error", ClassConflict, 0, "the Node sent an event that the control contract does not allow", "start a new run, or force stop the Workspace and start it again; do not roll back its sandbox or change the Node's files")
)
