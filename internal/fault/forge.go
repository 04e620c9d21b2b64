package fault

// The codes of calls to the API of GitHub, GitLab or Gitea.
var (
	ForgeAuthFailed   = code("forge_auth_failed", ClassForbidden, 0, "the forge requires an access token, or rejected the one that was sent", "store a valid access token, not a password or a deploy token, with `paddock credential add`")
	ForgeForbidden    = code("forge_forbidden", ClassForbidden, 0, "the access token lacks a permission that the request needs", "give the token the permissions that the remedy of the error names, or store another with `paddock credential add`")
	ForgeNotFound     = code("forge_not_found", ClassNotFound, 0, "the forge has no such repository, issue or pull request, or hides it from the token", "check the URL, the credential's --forge, and that its token has access to the repository")
	ForgeRateLimited  = code("forge_rate_limited", ClassExhausted, 0, "the forge's rate limit is exceeded", "try again after the time that the message gives")
	ForgeRejected     = code("forge_rejected", ClassConflict, 0, "the forge rejected the request", "fix what the forge's message names, then try again")
	ForgeUnavailable  = code("forge_unavailable", ClassUnavailable, 0, "the forge's API is unreachable, failed, or sent an invalid response", "check the forge's status and the credential's --forge, then try again").withStatus(424)
	PullRequestClosed = code("pull_request_closed", ClassConflict, 0, "the pull request was closed or merged", "reopen it, or start a new run without --resume to open another")
)
