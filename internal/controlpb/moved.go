// Package controlpb temporarily forwards to control/controlpb.
package controlpb

import pb "github.com/paddock-dev/paddock/control/controlpb"

type (
	AcknowledgeBindingRequest  = pb.AcknowledgeBindingRequest
	AcquireLeaseRequest        = pb.AcquireLeaseRequest
	AdvanceOperationRequest    = pb.AdvanceOperationRequest
	ClaimOperationRequest      = pb.ClaimOperationRequest
	ClaimThreadCommandsRequest = pb.ClaimThreadCommandsRequest
	CloneFailed                = pb.CloneFailed
)

var CloneFailureReason_CLONE_FAILURE_REASON_INTERRUPTED = pb.CloneFailureReason_CLONE_FAILURE_REASON_INTERRUPTED

type (
	CloneReady                       = pb.CloneReady
	CloneSpec                        = pb.CloneSpec
	ControlSignalService_WatchClient = pb.ControlSignalService_WatchClient
	ControllerLeaseServiceClient     = pb.ControllerLeaseServiceClient
	EffectEvidence                   = pb.EffectEvidence
	EffectEvidence_SandboxEnsured    = pb.EffectEvidence_SandboxEnsured
)

var (
	EffectKind_EFFECT_KIND_SANDBOX_ENSURE = pb.EffectKind_EFFECT_KIND_SANDBOX_ENSURE
	EffectState_EFFECT_STATE_SUCCEEDED    = pb.EffectState_EFFECT_STATE_SUCCEEDED
)

type (
	ExecutionInput               = pb.ExecutionInput
	ExecutionInput_Clone         = pb.ExecutionInput_Clone
	ExecutionResult              = pb.ExecutionResult
	ExecutionResult_CloneFailed  = pb.ExecutionResult_CloneFailed
	ExecutionResult_CloneReady   = pb.ExecutionResult_CloneReady
	GrantRevisionUploadRequest   = pb.GrantRevisionUploadRequest
	ListBindingsRequest          = pb.ListBindingsRequest
	ListLiveSandboxesRequest     = pb.ListLiveSandboxesRequest
	ListPendingDispatchesRequest = pb.ListPendingDispatchesRequest
	LiveSandbox                  = pb.LiveSandbox
)

var (
	NewControlSignalServiceClient            = pb.NewControlSignalServiceClient
	NewControllerLeaseServiceClient          = pb.NewControllerLeaseServiceClient
	NewExecutionServiceClient                = pb.NewExecutionServiceClient
	NodeConnection_NODE_CONNECTION_CONNECTED = pb.NodeConnection_NODE_CONNECTION_CONNECTED
)

type (
	NodeIdentity                = pb.NodeIdentity
	Operation                   = pb.Operation
	PlanEffectRequest           = pb.PlanEffectRequest
	RecordDispatchRequest       = pb.RecordDispatchRequest
	RecordEffectResultRequest   = pb.RecordEffectResultRequest
	RegisterNodeRequest         = pb.RegisterNodeRequest
	ReleaseLeaseRequest         = pb.ReleaseLeaseRequest
	RenewLeaseRequest           = pb.RenewLeaseRequest
	ReportNodeIdleRequest       = pb.ReportNodeIdleRequest
	ReportNodeStatusRequest     = pb.ReportNodeStatusRequest
	SandboxEnsured              = pb.SandboxEnsured
	TakeOverNodeEventRequest    = pb.TakeOverNodeEventRequest
	TakeOverThreadEventsRequest = pb.TakeOverThreadEventsRequest
	ThreadEvent                 = pb.ThreadEvent
	WatchRequest                = pb.WatchRequest
	WatchResponse               = pb.WatchResponse
)
