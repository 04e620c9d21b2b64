// Package templates runs template jobs, distributes their artifacts to hosts,
// repairs them and collects the unused ones. It never stores registry credentials.
package templates

import (
	"context"
	"crypto/tls"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/master/background"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/master/sweep"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/wake"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

type Config struct {
	DB          *masterdb.DB
	Log         *slog.Logger
	Failpoint   func(name string) error
	Tasks       *background.Group
	Sweeper     *sweep.Sweeper
	Outbox      *outbox.Dispatcher
	Hosts       *hostconn.Pool
	Center      *roleapi.CenterClient
	CenterTLS   *tls.Config   // nil: plain text
	Progress    ProgressCache // if nil, progress comes from the database only
	Sandboxes   Sandboxes
	Verifier    *Verifier
	Distributor *Distributor
	Cleaner     *Cleaner
	// SnapshotHost returns a host that has a snapshot.
	SnapshotHost func(context.Context, sandbox.Snapshot) (host.ID, error)

	HostStaleAfter          time.Duration
	BuiltStaleAfter         time.Duration
	SweepInterval           time.Duration
	RunningStaleAfter       time.Duration
	CenterReconcileInterval time.Duration
	PendingStaleAfter       time.Duration
	MaxEnvdMiB              int
	LocalArtifactDir        string
	CallbackToken           config.Secret
	AlternateCallbackToken  config.Secret
	InsecureOpen            bool
}

// Timings are the intervals and limits of a Service that have no setting.
type Timings struct {
	JobHeartbeat           time.Duration // between heartbeats of a running job
	DispatchAttempts       int           // calls of an unavailable template center; with the outbox's backoff, about a minute
	PrivateDispatchTimeout time.Duration // how long dispatching a job with credentials is retried
	CredentialsLostAfter   time.Duration // a private job that is idle this long has lost the master with its credentials
	RedispatchAfter        time.Duration // a job that is queued this long is dispatched again
	StartupGrace           time.Duration // time for hosts to report after the master starts
	DeleteWait             time.Duration // how long a delete waits for hosts before it responds
	MigrateStaleAfter      time.Duration // a migration without a heartbeat for this long has failed; a sweep resumes it earlier
	MigrateAttemptTimeout  time.Duration // of one migration attempt
	MigrateRetryWindow     time.Duration // an attempt that fails after this long is the last
	GuestUploadWait        time.Duration // how long the upload of a guest agent waits for a slot
	GuestUploadTimeout     time.Duration // for reading that upload
	CommitSnapshotTTL      time.Duration // of the snapshot of a commit whose job does not finish
}

const centerCallTimeout = 30 * time.Second

// Service serves the template API and runs its jobs.
type Service struct {
	Config
	Timings Timings

	started         time.Time
	distributeSlots chan struct{} // limits concurrent distributions
	migrateSlots    chan struct{} // limits concurrent migrations
	uploadSlots     chan struct{} // limits concurrent uploads of guest agents

	nextSandboxSweep atomic.Int64                // in Unix time; see sweepSandboxTemplates
	watchers         wake.Topics[template.JobID] // wakes the long polls of a job's log; they poll for other processes' writes

	lookups   imageLookups
	imageJobs singleflight.Group // the polls of jobs that creates wait for

	mu          sync.Mutex
	credentials map[template.JobID]credentials // of builds that no builder has started
	running     map[template.JobID]bool        // jobs that this process is running
}

// New returns a Service and registers its outbox handlers.
func New(c Config) *Service {
	svc := &Service{
		Config: c,
		Timings: Timings{
			JobHeartbeat:           10 * time.Second,
			DispatchAttempts:       9,
			PrivateDispatchTimeout: 45 * time.Second,
			CredentialsLostAfter:   90 * time.Second,
			RedispatchAfter:        15 * time.Second,
			StartupGrace:           c.HostStaleAfter,
			DeleteWait:             5 * time.Second,
			MigrateStaleAfter:      max(10*time.Minute, 2*c.BuiltStaleAfter),
			MigrateAttemptTimeout:  time.Hour,
			MigrateRetryWindow:     2 * time.Hour,
			GuestUploadWait:        10 * time.Second,
			GuestUploadTimeout:     5 * time.Minute,
			CommitSnapshotTTL:      24 * time.Hour,
		},
		started:         time.Now(),
		distributeSlots: make(chan struct{}, maxConcurrentDistributions),
		migrateSlots:    make(chan struct{}, maxConcurrentMigrations),
		uploadSlots:     make(chan struct{}, template.MaxBufferedGuests),
		credentials:     map[template.JobID]credentials{},
		running:         map[template.JobID]bool{},
	}
	c.Outbox.Handle(outbox.TopicBuild, 4, svc.dispatch)
	return svc
}

func (svc *Service) SweepSteps() []sweep.Step {
	return []sweep.Step{
		{Run: svc.sweepQueued},
		{Run: svc.sweepBuilt},
		{Lock: "cubemaster_templatecenter_image_job_reconcile_v1", Run: svc.sweepStalled},
		{Lock: "paddock_master_moves", Run: svc.sweepMigrations},
		{Run: svc.sweepSandboxTemplates},
		{Lock: "paddock_master_image_templates", Run: svc.sweepImageTemplates},
	}
}

// Sandboxes is what templates need from the sandbox lifecycle: snapshots for
// commits, and the removal of trial and build sandboxes.
type Sandboxes interface {
	CreateSnapshot(ctx context.Context, req client.SnapshotRequest, ttl time.Duration) (sandbox.Snapshot, error)
	DeleteSnapshotTx(ctx context.Context, tx *store.Tx, n sandbox.Snapshot, after time.Duration) (sandbox.Snapshot, error)
	DeleteTx(ctx context.Context, tx *store.Tx, id sandbox.ID) error
	RemoveFromHost(ctx context.Context, id sandbox.ID, h host.ID, reason string) error
}

// TrialPlanner plans the sandboxes that validate templates.
type TrialPlanner interface {
	PlanTrial(template.Job, template.Artifact) (spec.Trial, error)
}

// ProgressCache has fresher pull progress than the job reports. It may be empty or unavailable at
// any time.
type ProgressCache interface {
	Get(ctx context.Context, id template.JobID) (p template.Pull, ok bool, err error)
}
