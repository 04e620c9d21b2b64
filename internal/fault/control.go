package fault

// The codes of the control contract and the Workspace API. Their names are on
// the wire: a gRPC status has one as its message.
var (
	// Operations and effects.
	StaleOperation          = code("stale_operation", ClassSuperseded, 0, "the operation is not running or was claimed at another epoch; the lease is still valid", "drop this operation and claim again; keep the lease")
	VersionRequired         = code("version_required", ClassInvalid, 0, "the request does not specify a version", "read the resource and send its version").withStatus(428)
	InvalidSubmission       = code("invalid_submission", ClassInvalid, 0, "the submission id or idempotency key is required but missing, or is longer than 200 bytes", "send a UUID as submission_id, or over HTTP in the header Idempotency-Key")
	IdempotencyConflict     = code("idempotency_conflict", ClassConflict, 0, "the idempotency key was already used for a different request", "use a new key for each distinct request")
	ServiceForbidden        = code("service_forbidden", ClassForbidden, 0, "the client certificate does not identify this controller", "use a certificate with the configured SPIFFE URI; if it is bound to a controller id, send that id")
	InvalidLimit            = code("invalid_limit", ClassInvalid, 0, "the limit or page size is out of range", "send a number in the range that the message names")
	WatchUnavailable        = code("watch_unavailable", ClassUnavailable, 0, "the server is shutting down or has too many signal streams, or the client stopped reading this stream", "watch again later or on another server, and close unused streams")
	OperationInProgress     = code("operation_in_progress", ClassConflict, 0, "the Workspace has an unfinished operation", "wait for it, retry it if it is blocked, or force stop the Workspace")
	OperationFailed         = code("operation_failed", ClassConflict, 0, "the operation failed or is blocked", "fix the cause, which the controller's log may explain")
	InvalidStep             = code("invalid_step", ClassConflict, 0, "the operation's current step has no effect of this kind", "plan the effect that belongs to the current step")
	ReconcileRequired       = code("reconcile_required", ClassConflict, 0, "an effect was last recorded by an earlier lease holder", "look up each effect in the Substrate and record its current state")
	EffectIncomplete        = code("effect_incomplete", ClassConflict, 0, "the step's effect has not succeeded", "plan the effect, execute it and record its result")
	CloneIncomplete         = code("clone_incomplete", ClassConflict, 0, "no clone of this operation has succeeded on the current Node", "dispatch a clone and take over its result")
	PluginIncomplete        = code("plugin_incomplete", ClassConflict, 0, "no plugin execution of this operation has reported on every plugin", "dispatch the snapshot's plugin input and take over its result")
	TerminationUnconfirmed  = code("termination_unconfirmed", ClassConflict, 0, "the termination of a sandbox has not been confirmed", "terminate it and record the evidence first")
	NoCurrentSandbox        = code("no_current_sandbox", ClassConflict, 0, "the Workspace has no sandbox to terminate", "advance the operation")
	ExternalBindingConflict = code("external_binding_conflict", ClassConflict, 0, "the effect is bound to another external id", "report the id that was recorded first")
	ExternalStateConflict   = code("external_state_conflict", ClassConflict, 0, "the report contradicts the effect's recorded state", "compare the Substrate with the snapshot; block the operation if they differ")
	ExternalIDRequired      = code("external_id_required", ClassInvalid, 0, "the report needs an external id of 1 to 200 bytes", "send the id that the Substrate returned")
	InvalidEffectScope      = code("invalid_effect_scope", ClassInvalid, 0, "the effect refers to a Workspace that does not belong to the operation", "specify a Workspace from the operation's snapshot")
	InvalidEffectState      = code("invalid_effect_state", ClassInvalid, 0, "an effect cannot be reported in that state", "report running, succeeded, failed or absent")
	InvalidSandboxEvidence  = code("invalid_sandbox_evidence", ClassInvalid, 0, "the evidence lacks a node id, or its sandbox id is not the effect's id", "send the Substrate's response for this effect")
	InvalidCleanupEvidence  = code("invalid_cleanup_evidence", ClassInvalid, 0, "the evidence does not confirm that the data was deleted", "send workspace_data_deleted")
	InvalidOperationState   = code("invalid_operation_state", ClassInvalid, 0, "an operation cannot be deferred to that state for that reason", "send retry_wait or blocked; an unknown result requires blocked")
	InvalidErrorCode        = code("invalid_error_code", ClassInvalid, 0, "the deferral reason is unknown", "send a DeferReason value that the contract defines")
	InvalidRetryDelay       = code("invalid_retry_delay", ClassInvalid, 0, "the retry delay is not between 1 and 3600 seconds", "send a delay in that range, even when blocking")
	ResourceInUse           = code("resource_in_use", ClassConflict, 0, "the Workspace has unfinished work or is controlled by a user", "retry when it is idle, or force stop the Workspace")
	ResourceUnavailable     = code("resource_unavailable", ClassConflict, 0, "the state of the Project or Workspace does not allow this operation", "check its state and retry when the state allows the operation")
	StaleEffect             = code("stale_effect", ClassConflict, 0, "the effect is obsolete and must not be executed", "do not call the Substrate; claim again")

	// Nodes.
	StaleNode                = code("stale_node", ClassConflict, 0, "the Node is not the Workspace's current Node", "close its session and list the live sandboxes")
	StaleSandbox             = code("stale_sandbox", ClassConflict, 0, "the sandbox has not been ensured yet or is being terminated", "list the live sandboxes")
	StaleAdmission           = code("stale_admission", ClassConflict, 0, "admission is open, or was closed at another epoch", "use the admission epoch from a new snapshot")
	NodeNotReady             = code("node_not_ready", ClassConflict, 0, "no connected Node has reported in the last 30 seconds", "register the Node or report its status")
	NodeIdentityMismatch     = code("node_identity_mismatch", ClassConflict, 0, "the Node's id differs from the one recorded when the sandbox was ensured", "close the session: it is connected to the wrong Node")
	NodeAlreadyRegistered    = code("node_already_registered", ClassConflict, 0, "another Node incarnation is still active in the sandbox", "end that incarnation first")
	NodeCapabilityConflict   = code("node_capability_conflict", ClassConflict, 0, "the incarnation was registered with different capabilities", "register a new incarnation")
	InitializationRegression = code("initialization_regression", ClassConflict, 0, "an initialized Node was reported as uninitialized", "end the Node and register its new incarnation")
	IdleUnconfirmed          = code("idle_unconfirmed", ClassConflict, 0, "no connected Node has confirmed idleness since admission closed", "report the Node idle")
	IdleNotRequested         = code("idle_not_requested", ClassConflict, 0, "that operation is not quiescing this Node's Workspace", "report idleness only at the quiesce step")
	InvalidNodeReport        = code("invalid_node_report", ClassInvalid, 0, "the report's generation or one of its ids is missing or invalid", "correct the field that the message names")
	InvalidNodeState         = code("invalid_node_state", ClassInvalid, 0, "a Node cannot be reported in that state", "report connected or disconnected; end it with EndNode")
	UnsupportedProtocol      = code("unsupported_protocol", ClassInvalid, 0, "the Node does not use protocol version 1", "use a template with a compatible Node")
	OperationRequired        = code("operation_required", ClassInvalid, 0, "the report does not specify an operation", "specify the operation that is quiescing the Workspace")

	// Executions, threads and Revisions.
	InvalidDispatch         = code("invalid_dispatch", ClassInvalid, 0, "the dispatch lacks an execution id, a node id or an input", "correct the field that the message names")
	DispatchConflict        = code("dispatch_conflict", ClassConflict, 0, "the dispatch does not match the pending work, another execution owns that work, or its Node is not connected", "claim again and dispatch exactly the pending work to a Node that has reported in the last 30 seconds")
	InvalidResult           = code("invalid_result", ClassInvalid, 0, "the result is malformed", "correct the field that the message names")
	ResultConflict          = code("result_conflict", ClassConflict, 0, "the result does not match the execution, or the execution already has a different result", "read the dispatch; its first result is final")
	InvalidReceipt          = code("invalid_receipt", ClassInvalid, 0, "the event is empty or too large, or this kind of execution requires an event to finish", "take over the event that the Node sent")
	ReceiptConflict         = code("receipt_conflict", ClassConflict, 0, "the event skips a sequence number or differs from its stored receipt", "do not acknowledge it; have the Node replay its events")
	InvalidEvent            = code("invalid_event", ClassInvalid, 0, "a batch must have 1 to 64 events of at most 256 KiB each, with sequence numbers that start at 1 in each session", "split the batch, or truncate the record and mark it as truncated; do not send sequence 0")
	InvalidCommand          = code("invalid_command", ClassInvalid, 0, "the thread message is empty or too large", "send 1 to 100,000 characters")
	InvalidPluginEvidence   = code("invalid_plugin_evidence", ClassInvalid, 0, "the result does not cover exactly the planned plugins and versions", "report each planned plugin once")
	ExecutionClosed         = code("execution_closed", ClassConflict, 0, "the Workspace, run or thread no longer accepts work", "check its state; do not send the work to the Node")
	StaleExecution          = code("stale_execution", ClassConflict, 0, "the execution is not pending on this Node", "do not send it; read the dispatch")
	ModelProxyRequired      = code("model_proxy_required", ClassConflict, 0, "the session has a model binding, but the Node has no model proxy", "use a template whose Node has a model proxy")
	RevisionRejected        = code("revision_rejected", ClassInvalid, 0, "a Revision's bundle is malformed, does not match the Revision, or has an object that git fsck rejects", "do not import it by other means; read the run's thread to see what the agent did")
	ObjectStoreUnconfigured = code("object_store_unconfigured", ClassConflict, 0, "this server has no object store for Revisions", "configure the same S3 store on every Cloud process")
	ObjectStoreUnavailable  = code("object_store_unavailable", ClassUnavailable, 0, "the object store is unavailable", "do not acknowledge the event; send it again later")
	ObjectTooLarge          = code("object_too_large", ClassInvalid, 0, "the file exceeds the server's size limit", "send a smaller file, or raise objects.max_upload_mib or objects.max_revision_mib").withStatus(413)
	ChecksumMismatch        = code("checksum_mismatch", ClassInvalid, 0, "the uploaded content does not have the declared SHA-256", "compute the checksum again and repeat the upload")
	GrantRejected           = code("grant_rejected", ClassForbidden, 0, "the signed link is invalid or has expired", "request a new grant, and check that objects.url reaches the cloud process that signs it")
	DeliveryAlreadySettled  = code("delivery_already_settled", ClassConflict, 0, "the execution has finished, so no more upload grants are issued", "read the dispatch for its result")
	InvalidUploadChecksum   = code("invalid_upload_checksum", ClassInvalid, 0, "a checksum is not a lowercase hex SHA-256, or its key does not belong to the delivery", "send a valid checksum for the keys in the delivery's input")

	// Runtime control and force stop.
	StaleRuntimeControl                 = code("stale_runtime_control", ClassConflict, 0, "the control session, epoch or version is not current", "read the control state or list the bindings again")
	RuntimeControlHeld                  = code("runtime_control_held", ClassConflict, 0, "a user or an operation controls the Workspace, or the Node has not yet closed the previous holder's input", "wait until the control state is idle")
	RuntimeControlRequired              = code("runtime_control_required", ClassConflict, 0, "the caller does not have confirmed control of the Workspace", "acquire control and wait until it is held; a controller must acknowledge the binding first")
	InputClosureRequired                = code("input_closure_required", ClassConflict, 0, "control was withdrawn, but the Node's input is still open", "close the input on the Node, then acknowledge")
	RuntimeUseForbidden                 = code("runtime_use_forbidden", ClassForbidden, 0, "the user that the work runs for is no longer an active member", "enable the member, or force stop the Workspace")
	ForceStopPending                    = code("force_stop_pending", ClassConflict, 0, "the Workspace is being force stopped", "complete the force stop first")
	ForceStopCompleted                  = code("force_stop_completed", ClassConflict, 0, "the force stop has already finished", "list the force stops again")
	ForceStopTargetUnknown              = code("force_stop_target_unknown", ClassConflict, 0, "the force stop has no such effect", "specify an effect from its plan")
	ForceStopImpactConfirmationRequired = code("force_stop_impact_confirmation_required", ClassInvalid, 0, "a force stop discards unsaved work, and the request does not confirm that", "send impactConfirmed: true")

	RecordDamaged = code("record_damaged", ClassInternal, 0, "a stored record that the request needs cannot be decoded", "restore the row from a backup (the server's log has the table and id); until then, a controller should skip the item")

	// Standalone runs and their secrets.
	RunFailed              = code("run_failed", ClassConflict, 0, "the run failed, or its work was not saved", "see `paddock run logs RUN` and the controller's log")
	RunTimedOut            = code("run_timed_out", ClassConflict, 0, "the run exceeded its timeout", "continue from its Revision with `paddock run --resume RUN` and a longer --timeout")
	CredentialHostMismatch = code("credential_host_mismatch", ClassInvalid, 0, "the Git credential is for another host than the repository's", "omit --credential, or add one for that host with `paddock credential add`")
	SecretUnreadable       = code("secret_unreadable", ClassConflict, 0, "a stored model key or Git credential cannot be decrypted with this server's encryption key", "restore secrets/encryption-key in the data directory, or set the same workspace_api.encryption_key on every Cloud process; if the key is lost, add the model or credential again")

	// Tenants.
	AdminRequired        = code("admin_required", ClassForbidden, 0, "this operation requires a tenant administrator", "ask an administrator of the tenant")
	TenantForbidden      = code("tenant_forbidden", ClassForbidden, 0, "the credential belongs to another tenant", "use a credential for this tenant")
	LastAdmin            = code("last_admin", ClassConflict, 0, "the tenant would have no active administrator", "make another member an administrator first")
	LimitReached         = code("limit_reached", ClassConflict, 0, "a limit on the number of resources has been reached", "finish or delete some of the resources that the message names")
	UnknownField         = code("unknown_field", ClassInvalid, 0, "the request body has an unknown field", "remove the field or correct its spelling")
	RuntimeScopeRequired = code("runtime_scope_required", ClassInvalid, 0, "a repository can be cloned only into a Workspace", "create a Project or a Workspace").withStatus(410)
)

// ForeignEffectScope is InvalidEffectScope for a well-formed id: the contract
// has one name for both, and tells them apart by class.
var ForeignEffectScope = &Code{Name: InvalidEffectScope.Name, Class: ClassForbidden, Meaning: InvalidEffectScope.Meaning, Remedy: InvalidEffectScope.Remedy}
