package fault

// Faults of single sign-on. An outage of the provider is not a 503, at which a load balancer may
// stop using the master.
var (
	SSORejected    = code("sso_rejected", ClassUnauthenticated, 0, "the identity provider denied the login, or its response failed verification", "log in again; if that fails, ask the operator to check the sso settings")
	SSOUnavailable = code("sso_unavailable", ClassUnavailable, 0, "the identity provider is unreachable, failed, or sent an invalid response", "try again later, or use an API key; the master's log has the cause").withStatus(424)
)
