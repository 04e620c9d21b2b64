package fault

// Transfers of saved state between hosts and the object store.
var (
	DurableCopyMissing = code("durable_copy_missing", ClassConflict, 0, "the object store does not have the durable copy", "give every master the same artifact_store, with S3 or a shared state_dir; if the objects were lost, restore them from a backup")
	DurableCopyDamaged = code("durable_copy_damaged", ClassInternal, 0, "a part of the durable copy is missing or was altered", "use the state on the host that saved it, or restore the object that the message names from a backup")
	MemoryIncompatible = code("memory_incompatible", ClassConflict, 0, "the saved memory needs a runtime version, CPU features or a template build that the host lacks", "add a host like the one that saved it, or use `paddock sandbox resume --files-only`, which keeps the files and restarts the start command")
)
