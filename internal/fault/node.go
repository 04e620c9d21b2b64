package fault

// Failures of the Node in a sandbox.
var (
	GitMissing      = code("git_missing", ClassInvalid, 0, "the template has no git on its PATH", "use a template whose image has git installed")
	BranchNotFound  = code("branch_not_found", ClassNotFound, 0, "the repository has no such branch or tag", "name a branch or tag that the repository has")
	RepositoryEmpty = code("repository_empty", ClassInvalid, 0, "the repository has no commits", "push a first commit, then try again")
	CloneFailed     = code("clone_failed", ClassConflict, 0, "git could not clone the repository", "read git's error in the message, and check the repository's URL")
	RestoreFailed   = code("restore_failed", ClassConflict, 0, "the Revision of the earlier run could not be restored", "check that the repository still has the commit that the earlier run started from, or start a run without --resume")
	DeliveryFailed  = code("delivery_failed", ClassUnavailable, 0, "the Node could not save the run's work", "the delivery is retried; to repair the checkout meanwhile, use `paddock run shell`")
	NodeRestarted   = code("node_restarted", ClassUnavailable, 0, "the Node in the sandbox stopped during the work, for example because the sandbox ran out of memory", "try again, with more memory if it happens again; continue a run with `paddock run --resume`")
)
