package fault

// The codes of restores and upgrades.
var (
	DeletionSuspended   = code("deletion_suspended", ClassUnavailable, 0, "the database is empty, foreign or older than a store or a host, so Paddock deletes nothing", "check that the database is this installation's latest, then run `paddock recover --dry-run`")
	UpgradeNotFinalized = code("upgrade_not_finalized", ClassConflict, 0, "the operation writes a format that the previous release cannot read", "upgrade every role, then run `paddock upgrade finalize`")
	OlderVersionRunning = code("older_version_running", ClassConflict, 0, "a role or a host still runs an earlier release", "upgrade or stop it; `paddock doctor` lists the versions")
)
