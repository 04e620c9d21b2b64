package fault

// The codes of the control contract and the Workspace API. Their names are on
// the wire: a gRPC status has one as its message.
var (
	// Operations and effects.
	StaleOperation          = code("stale_operation", Superseded, 0, "the operation is not running, or was claimed at another epoch; the lease itself is valid", "drop this operation and claim again; keep the lease")
	VersionRequired         = code("version_required", Invalid, 0, "the write names no version", "read the resource and send its version").withStatus(428)
	InvalidSubmission       = code("invalid_submission", Invalid, 0, "the submission id or idempotency key is missing where it is required, or longer than 200 bytes", "send a UUID as submission_id, or over HTTP in the header Idempotency-Key")
	IdempotencyConflict     = code("idempotency_conflict", Conflict, 0, "the idempotency key was used before for another request", "use a new key for a new request")
	ServiceForbidden        = code("service_forbidden", Forbidden, 0, "the certificate is not a controller's", "use a certificate with the configured SPIFFE URI, and the controller id that it is bound to, if any")
	InvalidLimit            = code("invalid_limit", Invalid, 0, "the limit or page size is out of range", "send a number in the range that the message names")
	WatchUnavailable        = code("watch_unavailable", Unavailable, 0, "this server is stopping or has too many signal streams, or this one was not read", "watch again later or on another server, and close streams that are not read")
	OperationInProgress     = code("operation_in_progress", Conflict, 0, "the Workspace has an unfinished operation", "wait for it, retry it if it is blocked, or force stop the Workspace")
	InvalidStep             = code("invalid_step", Conflict, 0, "the operation's current step has no effect of this kind", "plan the effect of the step that the operation is at")
	ReconcileRequired       = code("reconcile_required", Conflict, 0, "an effect was last recorded by an earlier holder of the lease", "look each effect up in the Substrate and record what is found")
	EffectIncomplete        = code("effect_incomplete", Conflict, 0, "the step's effect has not succeeded", "plan it, carry it out and record its result")
	CloneIncomplete         = code("clone_incomplete", Conflict, 0, "no clone of this operation succeeded on the current Node", "dispatch a clone and take over its result")
	PluginIncomplete        = code("plugin_incomplete", Conflict, 0, "no plugin execution of this operation has reported on every plugin", "dispatch the snapshot's plugin input and take over its result")
	TerminationUnconfirmed  = code("termination_unconfirmed", Conflict, 0, "a sandbox is not proven to be terminated", "terminate it and record the evidence first")
	NoCurrentSandbox        = code("no_current_sandbox", Conflict, 0, "the Workspace has no sandbox to terminate", "advance the operation")
	ExternalBindingConflict = code("external_binding_conflict", Conflict, 0, "the effect is bound to another external id", "report the id that was recorded first")
	ExternalStateConflict   = code("external_state_conflict", Conflict, 0, "the report contradicts what is recorded of the effect", "compare the Substrate with the snapshot; block the operation if they differ")
	ExternalIDRequired      = code("external_id_required", Invalid, 0, "the report has no external id of 1 to 200 bytes", "send the id that the Substrate answered with")
	InvalidEffectScope      = code("invalid_effect_scope", Invalid, 0, "the effect names a Workspace that is not the operation's", "name a Workspace of the snapshot")
	InvalidEffectState      = code("invalid_effect_state", Invalid, 0, "an effect cannot be reported in that state", "report running, succeeded, failed or absent")
	InvalidSandboxEvidence  = code("invalid_sandbox_evidence", Invalid, 0, "the evidence lacks the effect's id as sandbox, or a node id", "send what the Substrate answered for this effect")
	InvalidCleanupEvidence  = code("invalid_cleanup_evidence", Invalid, 0, "the evidence does not say that the data is deleted", "send workspace_data_deleted")
	InvalidOperationState   = code("invalid_operation_state", Invalid, 0, "an operation cannot be deferred to that state for that reason", "send retry_wait or blocked; an unknown result must block")
	InvalidErrorCode        = code("invalid_error_code", Invalid, 0, "the reason of the deferral is unknown", "send a DeferReason of the contract")
	InvalidRetryDelay       = code("invalid_retry_delay", Invalid, 0, "the delay is not 1 to 3600 seconds", "send one in that range, also when blocking")
	ResourceInUse           = code("resource_in_use", Conflict, 0, "the Workspace has unfinished work or a user", "let it end and try again, or force stop the Workspace")
	ResourceUnavailable     = code("resource_unavailable", Conflict, 0, "the Project or Workspace is not in a state for this", "read its state, then decide again")
	StaleEffect             = code("stale_effect", Conflict, 0, "the effect is no longer to be carried out", "do not touch the Substrate; claim again")

	// Nodes.
	StaleNode                = code("stale_node", Conflict, 0, "the Node is not the current one of its Workspace", "close its session and list the live sandboxes")
	StaleSandbox             = code("stale_sandbox", Conflict, 0, "the sandbox is not ensured yet, or is being terminated", "list the live sandboxes")
	StaleAdmission           = code("stale_admission", Conflict, 0, "admission is open, or was closed at another epoch", "take the admission epoch from a new snapshot")
	NodeNotReady             = code("node_not_ready", Conflict, 0, "no connected Node has reported in the last 30 seconds", "register the Node or report its status")
	NodeIdentityMismatch     = code("node_identity_mismatch", Conflict, 0, "the Node's id is not the one that the sandbox was ensured with", "close the session: it reached another Node")
	NodeAlreadyRegistered    = code("node_already_registered", Conflict, 0, "the sandbox has another incarnation that has not ended", "end that one first")
	NodeCapabilityConflict   = code("node_capability_conflict", Conflict, 0, "the incarnation was registered with other capabilities", "register a new incarnation")
	InitializationRegression = code("initialization_regression", Conflict, 0, "an initialized Node is reported as not initialized", "end it and register its new incarnation")
	IdleUnconfirmed          = code("idle_unconfirmed", Conflict, 0, "no connected Node has confirmed idleness since admission closed", "report the Node idle")
	IdleNotRequested         = code("idle_not_requested", Conflict, 0, "that operation is not quiescing this Node's Workspace", "report idleness only at the quiesce step")
	InvalidNodeReport        = code("invalid_node_report", Invalid, 0, "a generation or an id of the report is missing or too long", "correct the named field")
	InvalidNodeState         = code("invalid_node_state", Invalid, 0, "a Node cannot be reported in that state", "report connected or disconnected; end it with EndNode")
	UnsupportedProtocol      = code("unsupported_protocol", Invalid, 0, "the Node speaks another protocol than version 1", "use a template with a matching Node")
	OperationRequired        = code("operation_required", Invalid, 0, "the report names no operation", "name the operation that is quiescing")

	// Executions, threads and Revisions.
	InvalidDispatch         = code("invalid_dispatch", Invalid, 0, "the dispatch lacks an execution id, a node id or an input", "correct the named field")
	DispatchConflict        = code("dispatch_conflict", Conflict, 0, "the dispatch is not the work that is due, another execution has it, or its Node is not connected", "claim again and dispatch exactly what is due, to a Node that has reported in the last 30 seconds")
	InvalidResult           = code("invalid_result", Invalid, 0, "the result is malformed", "correct the named field")
	ResultConflict          = code("result_conflict", Conflict, 0, "the result does not fit the execution, or the execution has another", "read the dispatch; its first result stands")
	InvalidReceipt          = code("invalid_receipt", Invalid, 0, "the event is empty or too large, or this kind of execution ends only by an event", "take over the Node's own event")
	ReceiptConflict         = code("receipt_conflict", Conflict, 0, "the event leaves a gap, or differs from its receipt", "do not acknowledge it; have the Node replay its events")
	InvalidEvent            = code("invalid_event", Invalid, 0, "the batch is not 1 to 64 events of at most 256 KiB each, numbered from 1 in their session", "split the batch, or truncate the record and mark it so; send no sequence 0")
	InvalidCommand          = code("invalid_command", Invalid, 0, "the message for the thread is empty or too large", "send 1 to 100,000 characters")
	InvalidPluginEvidence   = code("invalid_plugin_evidence", Invalid, 0, "the result does not cover exactly the planned plugins and versions", "report each planned plugin once")
	ExecutionClosed         = code("execution_closed", Conflict, 0, "the Workspace, run or thread takes no new work", "read its state; send nothing to the Node")
	StaleExecution          = code("stale_execution", Conflict, 0, "the execution is not pending on this Node", "do not send it; read the dispatch")
	ModelProxyRequired      = code("model_proxy_required", Conflict, 0, "the session has a model binding and the Node has no model proxy", "use a template whose Node has one")
	ObjectStoreUnconfigured = code("object_store_unconfigured", Conflict, 0, "this server has no object store for Revisions", "configure the same S3 store on every Cloud process")
	ObjectStoreUnavailable  = code("object_store_unavailable", Unavailable, 0, "the object store did not answer", "do not acknowledge the event; send it again later")
	DeliveryAlreadySettled  = code("delivery_already_settled", Conflict, 0, "the execution has ended, so it gets no more grants", "read the dispatch")
	InvalidUploadChecksum   = code("invalid_upload_checksum", Invalid, 0, "a checksum is no SHA-256 in lowercase hex, or its key is not the delivery's", "send the keys of the delivery's input")

	// Runtime control and force stop.
	StaleRuntimeControl                 = code("stale_runtime_control", Conflict, 0, "the control session, epoch or version is not the current one", "read the control or list the bindings again")
	RuntimeControlHeld                  = code("runtime_control_held", Conflict, 0, "a user or an operation controls the Workspace, or its Node has not closed their input yet", "wait until the control is idle")
	RuntimeControlRequired              = code("runtime_control_required", Conflict, 0, "the caller does not have confirmed control of the Workspace", "acquire the control and wait until it is held; a controller acknowledges the binding first")
	InputClosureRequired                = code("input_closure_required", Conflict, 0, "control was withdrawn and the Node's input is still open", "close it on the Node, then acknowledge")
	RuntimeUseForbidden                 = code("runtime_use_forbidden", Forbidden, 0, "the user on whose behalf the work runs is no active member any more", "enable the member, or force stop the Workspace")
	ForceStopPending                    = code("force_stop_pending", Conflict, 0, "the Workspace is being force stopped", "carry out the force stop first")
	ForceStopCompleted                  = code("force_stop_completed", Conflict, 0, "the force stop is finished", "list the force stops again")
	ForceStopTargetUnknown              = code("force_stop_target_unknown", Conflict, 0, "the force stop has no such effect", "name an effect of its plan")
	ForceStopImpactConfirmationRequired = code("force_stop_impact_confirmation_required", Invalid, 0, "a force stop loses unsaved work, and the request does not accept that", "send impactConfirmed: true")

	RecordDamaged = code("record_damaged", Internal, 0, "a stored record that the call needs cannot be decoded", "restore its row from a backup; the server's log names table and id; a controller skips the item meanwhile")

	// Tenants.
	AdminRequired        = code("admin_required", Forbidden, 0, "only an administrator of the tenant may do this", "ask one")
	TenantForbidden      = code("tenant_forbidden", Forbidden, 0, "the credential is for another tenant", "use a credential of this tenant")
	LastAdmin            = code("last_admin", Conflict, 0, "the tenant would have no active administrator", "make another member an administrator first")
	LimitReached         = code("limit_reached", Conflict, 0, "there are as many of these as there may be", "finish or delete some of what the message names")
	UnknownField         = code("unknown_field", Invalid, 0, "the body has a field that this call does not know", "remove or respell the named field")
	RuntimeScopeRequired = code("runtime_scope_required", Invalid, 0, "a repository is cloned only into a Workspace", "create a Project or a Workspace").withStatus(410)
)

// ForeignEffectScope is InvalidEffectScope for a well-formed id: the contract
// has one name for both, and tells them apart by class.
var ForeignEffectScope = &Code{Name: InvalidEffectScope.Name, Class: Forbidden, Meaning: InvalidEffectScope.Meaning, Remedy: InvalidEffectScope.Remedy}
