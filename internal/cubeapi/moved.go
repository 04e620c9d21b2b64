package cubeapi

import (
	"context"
	"io"

	"github.com/paddock-dev/paddock/client"
)

// Temporary names for what moved to package client.
type (
	Affinity              = client.Affinity
	AffinityTerms         = client.AffinityTerms
	AliasRequest          = client.AliasRequest
	Artifact              = client.Artifact
	AuditAnswer           = client.AuditResponse
	AuditEntry            = client.AuditEntry
	BatchResult           = client.BatchResult
	BuildStatusAnswer     = client.BuildStatusResponse
	Capabilities          = client.Capabilities
	CloneRequest          = client.CloneRequest
	CommitRequest         = client.CommitRequest
	CompatActionAnswer    = client.CompatActionResponse
	CompatAnswer          = client.CompatResponse
	CompatNode            = client.CompatNode
	CompatReport          = client.CompatReport
	CompatRequest         = client.CompatRequest
	CompatSummary         = client.CompatSummary
	CompatTemplate        = client.CompatTemplate
	Container             = client.Container
	ContainerImage        = client.ContainerImage
	ContainerOverride     = client.ContainerOverride
	Cost                  = client.Cost
	DNSConfig             = client.DNSConfig
	Decision              = client.Decision
	DecisionsAnswer       = client.DecisionsResponse
	Download              = client.DownloadLink
	DropCount             = client.DropCount
	DroppedHost           = client.DroppedHost
	EmptyDir              = client.EmptyDir
	Envelope              = client.Envelope
	ExecEvent             = client.ExecEvent
	ExecExit              = client.ExecExit
	ExecProbe             = client.ExecProbe
	ExecRequest           = client.ExecRequest
	ExecResizeRequest     = client.ExecResizeRequest
	ExecSignalRequest     = client.ExecSignalRequest
	ExecStreams           = client.ExecStreams
	FileAnswer            = client.FileResponse
	FileDownload          = client.FileDownload
	FileOptions           = client.FileOptions
	Forwarded             = client.PortConn
	FromImageRequest      = client.FromImageRequest
	GCAnswer              = client.GCResponse
	GCArtifact            = client.GCArtifact
	GCRequest             = client.GCRequest
	HTTPGetProbe          = client.HTTPGetProbe
	Host                  = client.Host
	HostAnswer            = client.HostResponse
	HostDrain             = client.HostDrain
	HostDrainAnswer       = client.HostDrainResponse
	HostDrainRequest      = client.HostDrainRequest
	HostLabelsRequest     = client.HostLabelsRequest
	HostListAnswer        = client.HostListResponse
	HostQuota             = client.HostQuota
	HostQuotaRequest      = client.HostQuotaRequest
	HostQuotaState        = client.HostQuotaState
	HostUsage             = client.HostUsage
	IntValue              = client.IntValue
	Job                   = client.Job
	JobAnswer             = client.JobResponse
	JobLogAnswer          = client.JobLogResponse
	JobLogLine            = client.JobLogLine
	KeyValue              = client.KeyValue
	Limit                 = client.ResourceLimit
	MigrateAnswer         = client.MigrateResponse
	MigratePlan           = client.MigratePlan
	MigrateRequest        = client.MigrateRequest
	NameValue             = client.NameValue
	NearestFit            = client.NearestFit
	NetworkConfig         = client.NetworkConfig
	PauseRequest          = client.PauseRequest
	PendingHost           = client.PendingHost
	Placement             = client.Placement
	Preferred             = client.PreferredTerm
	PreviewAnswer         = client.PreviewResponse
	Probe                 = client.Probe
	ProbeHandler          = client.ProbeHandler
	Quantity              = client.ResourceSpec
	RLimit                = client.RLimit
	RedoAnswer            = client.RedoResponse
	RedoPlan              = client.RedoPlan
	RedoRequest           = client.RedoRequest
	RedoTarget            = client.RedoTarget
	RefreshRequest        = client.RefreshRequest
	Replica               = client.Replica
	Requirement           = client.LabelRequirement
	ResumeRequest         = client.ResumeRequest
	Ret                   = client.Ret
	RollbackRequest       = client.RollbackRequest
	Sandbox               = client.Sandbox
	SandboxAnswer         = client.SandboxResponse
	SandboxBatchAnswer    = client.SandboxBatchResponse
	SandboxBatchRequest   = client.SandboxBatchRequest
	SandboxCreateRequest  = client.SandboxCreateRequest
	SandboxDeleteRequest  = client.SandboxDeleteRequest
	SandboxListAnswer     = client.SandboxListResponse
	SandboxQuery          = client.SandboxQuery
	SandboxUpdateRequest  = client.SandboxUpdateRequest
	ScheduleAnswer        = client.ScheduleResponse
	ScheduleQuery         = client.ScheduleQuery
	SchedulerConfig       = client.SchedulerConfig
	SchedulerConfigAnswer = client.SchedulerConfigResponse
	ScorePart             = client.ScorePart
	ScoredHost            = client.ScoredHost
	SecurityContext       = client.SecurityContext
	Snapshot              = client.Snapshot
	SnapshotAnswer        = client.SnapshotResponse
	SnapshotDeleteRequest = client.SnapshotDeleteRequest
	SnapshotListAnswer    = client.SnapshotListResponse
	SnapshotRequest       = client.SnapshotRequest
	Spread                = client.SpreadConstraint
	SpreadTerm            = client.SpreadTerm
	StartExit             = client.StartExit
	TCPSocketProbe        = client.TCPSocketProbe
	Template              = client.Template
	TemplateAnswer        = client.TemplateResponse
	TemplateContainer     = client.TemplateContainer
	TemplateCreateRequest = client.TemplateCreateRequest
	TemplateDeleteAnswer  = client.TemplateDeleteResponse
	TemplateDeleteRequest = client.TemplateDeleteRequest
	TemplateListAnswer    = client.TemplateListResponse
	TemplateQuery         = client.TemplateQuery
	TemplateResources     = client.TemplateResources
	TerminalSize          = client.TerminalSize
	TimeoutRequest        = client.TimeoutRequest
	Usage                 = client.SandboxUsage
	UsageAnswer           = client.UsageResponse
	Volume                = client.Volume
	VolumeMount           = client.VolumeMount
)

// Temporary names for what moved to package client.
const (
	AnnotationDebug    = client.AnnotationDebug
	AnnotationForce    = client.AnnotationForce
	AnnotationPorts    = client.AnnotationPorts
	AnnotationTemplate = client.AnnotationTemplate
	AnnotationWritable = client.AnnotationWritable
	BatchAll           = client.BatchAll
	BatchBestEffort    = client.BatchBestEffort
	CompatAdopt        = client.CompatAdopt
	CompatMissing      = client.CompatMissing
	CompatOK           = client.CompatOK
	CompatRescan       = client.CompatRescan
	CompatStale        = client.CompatStale
	CompatUnknown      = client.CompatUnknown
	DecisionPlaced     = client.DecisionPlaced
	DecisionRefused    = client.DecisionRejected
	DeleteDone         = client.DeleteDone
	DeletePending      = client.DeletePending
	DeletePlanned      = client.DeletePlanned
	MaxBatch           = client.MaxBatch
	OnTimeoutKill      = client.OnTimeoutKill
	OnTimeoutPause     = client.OnTimeoutPause
	SnapshotRef        = client.SnapshotRefPrefix
	StatusBuilt        = client.StatusBuilt
	StatusFailed       = client.StatusFailed
	StatusPending      = client.StatusPending
	StatusReady        = client.StatusReady
	StatusRunning      = client.StatusRunning
	VolumeRootfs       = client.VolumeRootfs
)

var Seconds = client.Seconds

// Client is a client.Client with its earlier method names.
type Client struct {
	*client.Client
}

func NewClient(base, key string) *Client { return &Client{client.New(base, key)} }

func (c *Client) OnWarnings(warn func([]string)) *Client {
	return &Client{c.With(client.WithWarningHandler(warn))}
}

func (c *Client) FilesAs(user string) *Client { return &Client{c.Client.FilesAs(user)} }

func (c *Client) Templates(ctx context.Context) ([]Template, error) {
	return c.ListTemplates(ctx, TemplateQuery{})
}

func (c *Client) Sandboxes(ctx context.Context, all bool) ([]Sandbox, error) {
	return c.ListSandboxes(ctx, SandboxQuery{All: all})
}

func (c *Client) Audit(ctx context.Context, subject string, limit int, cursor string) ([]AuditEntry, string, error) {
	return c.ListAuditPage(ctx, client.AuditQuery{Subject: subject, Limit: limit, Cursor: cursor})
}

func (c *Client) Logs(ctx context.Context, id string, tail int, follow bool, w io.Writer) error {
	return c.SandboxLogs(ctx, id, w, client.LogOptions{Tail: tail, Follow: follow})
}

func (c *Client) FromImage(ctx context.Context, r client.FromImageRequest) (*client.Job, error) {
	return c.CreateTemplateFromImage(ctx, r)
}

func (c *Client) Preview(ctx context.Context, r any) (client.PreviewResponse, error) {
	return c.PreviewSandbox(ctx, r)
}

func (c *Client) Job(ctx context.Context, id string) (*client.Job, error) { return c.GetJob(ctx, id) }

func (c *Client) BuildStatus(ctx context.Context, id string) (client.BuildStatusResponse, error) {
	return c.GetBuildStatus(ctx, id)
}

func (c *Client) Artifact(ctx context.Context, id string) (*client.Artifact, error) {
	return c.GetArtifact(ctx, id)
}

func (c *Client) ArtifactDownload(ctx context.Context, id string) (client.DownloadLink, error) {
	return c.GetArtifactLink(ctx, id)
}

func (c *Client) Template(ctx context.Context, name string) (client.Template, error) {
	return c.GetTemplate(ctx, name)
}

func (c *Client) Receipt(ctx context.Context, name string, w io.Writer) error {
	return c.TemplateReceipt(ctx, name, w)
}

func (c *Client) SetAlias(ctx context.Context, name, alias string) (client.Template, error) {
	return c.SetTemplateAlias(ctx, name, alias)
}

func (c *Client) Sandbox(ctx context.Context, id string) (*client.Sandbox, error) {
	return c.GetSandbox(ctx, id)
}

func (c *Client) ExecWith(ctx context.Context, r client.ExecRequest, s client.ExecStreams) (client.ExecExit, error) {
	return c.ExecWithStreams(ctx, r, s)
}

func (c *Client) Signal(ctx context.Context, sandboxID string, pid uint32, signal int) error {
	return c.SignalProcess(ctx, sandboxID, pid, signal)
}

func (c *Client) Resize(ctx context.Context, sandboxID string, pid uint32, size client.TerminalSize) error {
	return c.ResizeTerminal(ctx, sandboxID, pid, size)
}

func (c *Client) Compat(ctx context.Context) (client.CompatReport, error) {
	return c.GetCompatReport(ctx)
}

func (c *Client) CompatDo(ctx context.Context, r client.CompatRequest) (int, error) {
	return c.UpdateCompat(ctx, r)
}

func (c *Client) WriteFileWith(ctx context.Context, sandboxID, path string, r io.Reader, o client.FileOptions) (client.FileResponse, error) {
	return c.WriteFileWithOptions(ctx, sandboxID, path, r, o)
}

func (c *Client) Forward(ctx context.Context, sandboxID string, port int) (*client.PortConn, error) {
	return c.DialPort(ctx, sandboxID, port)
}

func (c *Client) Hosts(ctx context.Context) ([]client.Host, error) { return c.ListHosts(ctx) }

func (c *Client) Host(ctx context.Context, id string) (*client.Host, error) {
	return c.GetHost(ctx, id)
}

func (c *Client) SetQuota(ctx context.Context, id string, r client.HostQuotaRequest) (*client.Host, error) {
	return c.SetHostQuota(ctx, id, r)
}

func (c *Client) Drain(ctx context.Context, id string) (*client.HostDrain, error) {
	return c.GetHostDrain(ctx, id)
}

func (c *Client) TemplatesPage(ctx context.Context, q client.TemplateQuery) (page []client.Template, next string, err error) {
	return c.ListTemplatesPage(ctx, q)
}

func (c *Client) TemplatesBy(ctx context.Context, q client.TemplateQuery) ([]client.Template, error) {
	return c.ListTemplates(ctx, q)
}

func (c *Client) TemplateWithRequest(ctx context.Context, name string) (client.Template, error) {
	return c.GetTemplateWithRequest(ctx, name)
}

func (c *Client) Delete(ctx context.Context, r client.TemplateDeleteRequest) (client.TemplateDeleteResponse, error) {
	return c.DeleteTemplateWithOptions(ctx, r)
}

func (c *Client) Pause(ctx context.Context, r client.PauseRequest) (*client.Sandbox, error) {
	return c.PauseSandbox(ctx, r)
}

func (c *Client) Resume(ctx context.Context, r client.ResumeRequest) (*client.Sandbox, error) {
	return c.ResumeSandbox(ctx, r)
}

func (c *Client) Update(ctx context.Context, r client.SandboxUpdateRequest) (*client.Sandbox, error) {
	return c.UpdateSandbox(ctx, r)
}

func (c *Client) SetTimeout(ctx context.Context, r client.TimeoutRequest) (*client.Sandbox, error) {
	return c.SetSandboxTimeout(ctx, r)
}

func (c *Client) Refresh(ctx context.Context, r client.RefreshRequest) (*client.Sandbox, error) {
	return c.RefreshSandbox(ctx, r)
}

func (c *Client) Rollback(ctx context.Context, r client.RollbackRequest) (*client.Sandbox, error) {
	return c.RollbackSandbox(ctx, r)
}

func (c *Client) Snapshot(ctx context.Context, r client.SnapshotRequest) (*client.Snapshot, error) {
	return c.CreateSnapshot(ctx, r)
}

func (c *Client) Snapshots(ctx context.Context, sandboxID string) ([]client.Snapshot, error) {
	return c.ListSnapshots(ctx, sandboxID)
}

func (c *Client) Clone(ctx context.Context, r client.CloneRequest) (client.SandboxBatchResponse, error) {
	return c.CloneSandbox(ctx, r)
}

func (c *Client) Usage(ctx context.Context, ids ...string) ([]client.SandboxUsage, error) {
	return c.GetSandboxUsage(ctx, ids...)
}

func (c *Client) SandboxesBy(ctx context.Context, q client.SandboxQuery) (client.SandboxListResponse, error) {
	return c.ListSandboxesPage(ctx, q)
}

func (c *Client) Redo(ctx context.Context, r client.RedoRequest) (client.RedoResponse, error) {
	return c.RedoTemplate(ctx, r)
}

func (c *Client) Migrate(ctx context.Context, r client.MigrateRequest) (client.MigrateResponse, error) {
	return c.MigrateTemplate(ctx, r)
}

func (c *Client) MigrateJob(ctx context.Context, id string) (*client.Job, error) {
	return c.GetMigrationJob(ctx, id)
}

func (c *Client) Schedule(ctx context.Context, r any, q client.ScheduleQuery) (client.ScheduleResponse, error) {
	return c.ScheduleDryRun(ctx, r, q)
}

func (c *Client) Decisions(ctx context.Context, sandboxID string) ([]client.Decision, error) {
	return c.ListDecisions(ctx, sandboxID)
}

func (c *Client) SchedulerConfig(ctx context.Context) (*client.SchedulerConfig, error) {
	return c.GetSchedulerConfig(ctx)
}
