package roleapi

// The master's paths for single sign-on.
const (
	PathSSO       = "/cube/sso"
	PathSSOStart  = "/cube/sso/start"
	PathSSOFinish = "/cube/sso/finish"
)
