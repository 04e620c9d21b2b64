package fault

// The codes of tenants' secrets and of the master's encryption key.
var (
	SecretNotFound        = code("secret_not_found", ClassNotFound, 0, "the tenant has no secret with that name", "check the name with `paddock secret list`, or store it with `paddock secret set`")
	SecretBound           = code("secret_bound", ClassInvalid, 0, "the secret is bound to other domains or headers", "use those that `paddock secret list` shows, or set its value again with --domain and --header")
	SecretLimitReached    = code("secret_limit_reached", ClassConflict, 0, "the tenant has the maximum number of secrets", "delete one with `paddock secret delete`")
	EncryptionKeyMismatch = code("encryption_key_mismatch", ClassUnavailable, 0, "this process's encryption key is not the one that protects the stored data", "give every master and cloud process the same workspace_api.encryption_key, or restore secrets/encryption-key in its data directory; for a new or lost key, see `paddock encryption-key --help`")
)
