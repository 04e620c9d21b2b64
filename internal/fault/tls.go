package fault

// Codes of host identities and of joining.
var (
	JoinRejected     = code("join_rejected", ClassUnauthenticated, 0, "the join token is unknown, expired, used up or for another host", "create a new one with `paddock host token`")
	HostIDTaken      = code("host_id_taken", ClassConflict, 0, "another machine has joined or registered under that host id", "choose another cubelet.node_id; to replace the host, stop it first, and with TLS join with a token from `paddock host token --host ID`")
	HostRevoked      = code("host_revoked", ClassForbidden, 0, "the host's identity was revoked or replaced", "join again with a token from `paddock host token --host ID`, or run `paddock host readmit ID`")
	IdentityRejected = code("identity_rejected", ClassForbidden, 0, "the caller's certificate is missing or does not allow this call", "set tls.enabled on every role, and check that cubelet.node_id is the id under which the host joined")
)
