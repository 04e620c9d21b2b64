package fault

// Failures to publish a run's work as a pull request. The run's Revision is unaffected.
var (
	PushNotAllowed         = code("push_not_allowed", ClassForbidden, 0, "no credential for the repository's host allows pushing", "add one with `paddock credential add NAME --host HOST --forge KIND --allow-push --password-stdin`")
	PushDenied             = code("push_denied", ClassForbidden, 0, "the Git server did not accept the credential for a push", "store a token that may write to the repository with `paddock credential add NAME --host HOST --forge KIND --allow-push --password-stdin`, then repeat `paddock run publish RUN`")
	PushRejected           = code("push_rejected", ClassConflict, 0, "the Git server rejected the branch, for example by a hook or a protection rule", "allow pushes to the branch, choose another with `paddock run publish RUN --branch NAME`, or fix what the message names with `paddock run --resume RUN --pr`; a rule on committers needs a credential with --committer, and new commits")
	NothingToPublish       = code("nothing_to_publish", ClassConflict, 0, "the run's branch changes no file", "read `paddock run logs`, and continue with `paddock run --resume`; `paddock run fetch` gets any work outside the branch")
	CIChangeNotAllowed     = code("ci_change_not_allowed", ClassForbidden, 0, "the run changed CI configuration, which a push could execute with the repository's secrets", "read `paddock run diff RUN`, then `paddock run publish RUN --allow-ci-changes`")
	BranchDiverged         = code("branch_diverged", ClassConflict, 0, "the run's branch on the Git server has commits that the run lacks", "have a resumed run merge the branch, or open another pull request with `paddock run publish RUN --new-branch`")
	BranchTaken            = code("branch_taken", ClassConflict, 0, "the repository already has a branch with that name, or one whose name conflicts with it", "choose another name with `paddock run publish RUN --branch NAME`")
	ConfidentialSource     = code("confidential_source", ClassForbidden, 0, "a pull request would show the title of a confidential issue, and the work on it, to everyone who can read the repository", "if that is acceptable, pass --allow-confidential; otherwise leave out --pr, and get the work with `paddock run fetch`")
	RevisionNotPublishable = code("revision_not_publishable", ClassConflict, 0, "Paddock cannot push this Revision", "get the branch with `paddock run fetch`, and push it with Git")
)
