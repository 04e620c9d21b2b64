// Package roleapi holds the parts of the HTTP APIs of the master and the template
// center that are not in the public package client: paths, headers, the mapping
// of states to their wire names, and the types and clients of calls between roles.
//
// It only translates and makes no decisions.
package roleapi

import "github.com/paddock-dev/paddock/client"

// Headers.
const (
	HeaderAPIKey        = "X-API-KEY"
	HeaderCaller        = "X-Caller"                       // on whose behalf a sandbox is created
	HeaderCallbackToken = "X-Cube-Template-Callback-Token" // master <-> template center
	HeaderHostToken     = "X-Paddock-Host-Token"           // cubelet -> master
	HeaderArtifactToken = "X-Cube-Artifact-Token"          // cubelet -> artifact download
	HeaderArtifactID    = "X-Cube-Artifact-Id"
	HeaderRequestID     = "X-Request-Id"
)

// QueryRedirect, if false, makes an artifact download return the data instead of a redirect.
const QueryRedirect = "redirect"

// The master adds these parameters to the URLs from which a host downloads an artifact. Hosts of every release pass them on.
const (
	QueryHost      = "host"       // the host that the tickets are for
	QueryPackToken = "pack_token" // a ticket of the purpose auth.ForPackLinks
)

// Paths of the master.
const (
	PathTemplate         = "/cube/template"
	PathAlias            = "/cube/template/{template_id}/alias"
	PathShare            = "/cube/template/{template_id}/share"
	PathReceipt          = "/cube/template/{template_id}/receipt"
	PathTemplateCompat   = "/cube/template/compat"
	PathTemplateGC       = "/cube/template/gc"
	PathAudit            = "/cube/audit"
	PathPull             = "/cube/template/pull"
	PathFromImage        = "/cube/template/from-image"
	PathRedo             = "/cube/template/redo"
	PathMigrate          = "/cube/template/migrate"
	PathJobCancel        = "/cube/template/jobs/{job_id}/cancel"
	PathJobLogs          = "/cube/template/jobs/{job_id}/logs"
	PathBuildStatus      = "/cube/template/build/{build_id}/status"
	PathArtifactDownload = "/cube/template/artifact/download"
	PathArtifactManifest = "/cube/template/artifact/manifest"
	PathRootfsArtifact   = "/cube/rootfs-artifact"
	PathSandbox          = "/cube/sandbox"
	PathSandboxBatch     = "/cube/sandbox/batch"
	PathSandboxPreview   = "/cube/sandbox/preview"
	PathSandboxList      = "/cube/sandbox/list"
	PathSandboxInfo      = "/cube/sandbox/info"
	PathSandboxFind      = "/cube/sandbox/find"
	PathSandboxExec      = "/cube/sandbox/exec"
	PathSandboxSignal    = "/cube/sandbox/exec/signal"
	PathSandboxResize    = "/cube/sandbox/exec/resize"
	PathSandboxDirectory = "/cube/sandbox/directory"
	PathSandboxCommands  = "/cube/sandbox/commands"
	PathSandboxWatch     = "/cube/sandbox/exec/watch"
	PathSandboxFileInfo  = "/cube/sandbox/files/info"
	PathSandboxPaths     = "/cube/sandbox/paths"
	PathSandboxPreload   = "/internal/sandbox/preload"
	PathSandboxFiles     = "/cube/sandbox/files"
	PathSandboxForward   = "/cube/sandbox/forward"
	PathSandboxQueue     = "/cube/sandbox/queue"
	PathSandboxDecisions = "/cube/sandbox/decisions"
	PathSandboxPause     = "/cube/sandbox/pause"
	PathSandboxResume    = "/cube/sandbox/resume"
	PathSandboxRotate    = "/cube/sandbox/rotate-tokens"
	PathSandboxGrow      = "/cube/sandbox/resize"
	PathSandboxUpdate    = "/cube/sandbox/update"
	PathSandboxTimeout   = "/cube/sandbox/timeout"
	PathSandboxRefresh   = "/cube/sandbox/refresh"
	PathSandboxActivity  = "/cube/sandbox/activity"
	PathSandboxLogs      = "/cube/sandbox/logs"
	PathSandboxMetrics   = "/cube/sandbox/metrics"
	PathSandboxSnapshot  = "/cube/sandbox/snapshot"
	PathSandboxRollback  = "/cube/sandbox/rollback"
	PathSandboxClone     = "/cube/sandbox/clone"
	PathSandboxCommit    = "/cube/sandbox/commit"
	PathSandboxRevoke    = "/cube/sandbox/revoke"
	PathSecret           = "/cube/secret"
	PathInstallation     = "/cube/installation"
	PathProcesses        = "/cube/installation/processes"
	PathFinalize         = "/cube/installation/finalize"
	PathRuntimes         = "/cube/installation/runtimes"
	PathRuntimeRetire    = "/cube/installation/runtimes/{version}/retire"
	PathRecover          = "/cube/installation/recover"
	PathVerify           = "/cube/verify"
	PathRotateKey        = "/internal/meta/encryption-key/rotate"
	PathResetKey         = "/internal/meta/encryption-key/reset"
	PathEncryptionKey    = "/internal/meta/encryption-key"
	PathSecrets          = "/cube/secrets"
	PathEgress           = "/cube/egress"
	PathSandboxIncidents = "/cube/sandbox/incidents"
	PathSandboxEgress    = "/cube/sandbox/egress"
	PathVolume           = "/cube/volume"
	PathVolumes          = "/cube/volumes"
	PathSnapshots        = "/cube/snapshots"
	PathSnapshot         = "/cube/snapshot" // GET ?snapshot_id=, DELETE
	PathSnapshotRoot     = "/cube/snapshot/root"
	PathSnapshotPersist  = "/cube/snapshot/persist"
	PathVolumeMerge      = "/cube/volume/merge"
	PathVolumePersist    = "/cube/volume/persist"
	PathVolumeRestore    = "/cube/volume/restore"
	PathSchedule         = "/cube/schedule"
	PathScheduleTrace    = "/cube/schedule/trace"
	PathScheduleFleet    = "/cube/schedule/fleet"
	PathFakeCreate       = "/internal/fake_create"
	PathJobStatus        = "/internal/template/jobs/{job_id}/status"
	PathHosts            = "/internal/meta/nodes"
	PathHostRegister     = "/internal/meta/nodes/register"
	PathHostStatus       = "/internal/meta/nodes/{node_id}/status"
	PathHost             = "/internal/meta/nodes/{node_id}"
	PathHostLabels       = "/internal/meta/nodes/{node_id}/labels"
	PathHostQuota        = "/internal/meta/nodes/{node_id}/quota"
	PathHostDrain        = "/internal/meta/nodes/{node_id}/drain"
	PathHostQuarantine   = "/internal/meta/nodes/{node_id}/quarantine"
	PathHostQuarantined  = "/internal/meta/nodes/{node_id}/quarantine/{id}"
	PathHostIsolation    = "/internal/meta/nodes/{node_id}/isolation" // PUT cordons, DELETE uncordons
	PathSchedulerConfig  = "/internal/scheduler/config"
	PathMasterHealth     = "/notify/health"
	PathReady            = "/ready" // served by every role
	PathMetrics          = "/metrics"
	PathOpenAPI          = "/openapi.yaml" // served by every HTTP API
)

// Paths of the template center.
const (
	PathTCBuild          = "/tc/api/v1/build"
	PathTCArtifactDelete = "/tc/api/v1/artifact/delete"
	PathTCReceipt        = "/tc/api/v1/artifact/receipt"
	PathTCArtifactStat   = "/tc/api/v1/artifact/stat"
	PathTCArtifactMove   = "/tc/api/v1/artifact/migrate"
	PathTCArtifactUpload = "/tc/api/v1/artifact/upload"
	PathTCImageResolve   = "/tc/api/v1/image/resolve"
	PathTCHealth         = "/health"

	// PathProcessesWithToken is PathProcesses for a role that has the host token and no API key.
	PathProcessesWithToken = "/internal/meta/processes"
)

// OK returns the envelope of a success.
func OK(requestID string) client.Envelope {
	return client.Envelope{RequestID: requestID, Ret: client.Ret{Code: 200, Message: "success"}}
}

// CubeSandboxPrefix is the path below which the E2B API serves CubeSandbox's SDK. Nothing else tells
// that SDK's requests from those of any Python script.
const CubeSandboxPrefix = "/cubesandbox"
