package fault

// The codes of the controller's gateway, which carries a sandbox's model, Git and package traffic.
var (
	AddressForbidden = code("address_forbidden", ClassForbidden, 0, "the URL leads to a loopback or private address", "use a public address, or ask the operator to list this one in controller.allowed_addresses")

	RepositoryNotFound    = code("repository_not_found", ClassNotFound, 0, "there is no Git repository at that URL", "check the URL; a private repository also needs a credential from `paddock credential add`")
	RepositoryAuthFailed  = code("repository_auth_failed", ClassForbidden, 0, "the Git server requires a credential, or rejected the one that was sent", "check the URL, store a valid credential with `paddock credential add`, and pass it with --credential")
	RepositoryUnreachable = code("repository_unreachable", ClassUnavailable, 0, "the Git server is unreachable or failed to respond", "check the URL, and that the controller can reach the server")
	CertificateUntrusted  = code("certificate_untrusted", ClassInvalid, 0, "the server does not speak TLS or has a certificate that the controller does not trust", "check the URL; for a private CA, ask the operator to add it to controller.upstream_ca_file")
	PackageUnavailable    = code("package_unavailable", ClassUnavailable, 0, "the plugin's package could not be downloaded", "check the plugin's download URL, or add the agent again")

	ModelAuthFailed     = code("model_auth_failed", ClassForbidden, 0, "the model's server rejected the key", "store a valid key with `paddock model add`")
	ModelRateLimited    = code("model_rate_limited", ClassExhausted, 0, "the model's server reports that a rate limit or quota is exceeded", "check the provider's quota, then continue with `paddock run --resume`")
	ModelRejected       = code("model_rejected", ClassInvalid, 0, "the model's server rejected the request", "check the model's protocol, URL and id with `paddock model list`")
	ModelUnavailable    = code("model_unavailable", ClassUnavailable, 0, "the model's server is unreachable or failed", "check the model's URL and the provider's status, then continue with `paddock run --resume`; a server that is slow to load needs a longer controller.model_retry_time")
	ModelTimeout        = code("model_timeout", ClassUnavailable, 0, "the model's server sent nothing for too long", "for a slow model, ask the operator to raise controller.model_timeout; otherwise check its server")
	ModelBudgetExceeded = code("model_budget_exceeded", ClassConflict, 0, "the run has used its token budget", "continue with `paddock run --resume` and a larger budget").withStatus(402)
)
