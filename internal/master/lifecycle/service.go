// Package lifecycle changes sandboxes that exist: pause, resume, rollback, snapshot,
// update, resize, timeout and delete.
package lifecycle

import (
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/paddock-dev/paddock/internal/master/background"
	"github.com/paddock-dev/paddock/internal/master/backlog"
	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/master/deletion"
	"github.com/paddock-dev/paddock/internal/master/egress"
	"github.com/paddock-dev/paddock/internal/master/fleet"
	"github.com/paddock-dev/paddock/internal/master/holders"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/integrity"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/moves"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/master/routing"
	"github.com/paddock-dev/paddock/internal/master/sweep"
	"github.com/paddock-dev/paddock/internal/roleapi"
)

// Config contains the dependencies and settings of a Service.
type Config struct {
	DB        *masterdb.DB
	Log       *slog.Logger
	Metrics   prometheus.Registerer
	Failpoint func(name string) error
	Tasks     *background.Group
	Sweeper   *sweep.Sweeper
	Outbox    *outbox.Dispatcher
	Hosts     *hostconn.Pool
	Fleet     *fleet.Cache
	Routing   *routing.Publisher
	Egress    *egress.Service
	Copies    *copies.Service
	Holders   *holders.Service
	Integrity *integrity.Service
	Moves     *moves.Service
	Backlog   *backlog.Backlog
	Deletion  deletion.Guard

	HostStaleAfter    time.Duration
	CreateTimeout     time.Duration
	TransitionTimeout time.Duration
}

// Timings are the intervals and limits of a Service that have no setting.
type Timings struct {
	CreateGrace             time.Duration // the time after CreateTimeout in which a create may still record its result
	TerminatedRetention     time.Duration // how long the rows of terminated sandboxes and deleted snapshots stay
	TransitionStaleAfter    time.Duration // A transition this old is enqueued again if it has no outbox message.
	PauseMinBackoff         time.Duration // the first delay before a failed pause on timeout is retried
	PauseMaxBackoff         time.Duration // the longest such delay
	FailedSnapshotRetention time.Duration // how long the row of a failed snapshot stays
}

// Service runs the state transitions of sandboxes and snapshots.
type Service struct {
	Config
	Timings Timings

	pauseFailures *prometheus.CounterVec
	resuming      sync.Map // It maps a leadKey to a channel that is closed when the leading call yields.
}

// New returns a Service and registers its metrics and outbox handlers.
func New(c Config) *Service {
	svc := &Service{
		Config: c,
		Timings: Timings{
			CreateGrace:             30 * time.Second,
			TerminatedRetention:     24 * time.Hour,
			TransitionStaleAfter:    c.TransitionTimeout + 30*time.Second,
			PauseMinBackoff:         30 * time.Second,
			PauseMaxBackoff:         30 * time.Minute,
			FailedSnapshotRetention: 24 * time.Hour,
		},
		pauseFailures: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "paddock_timeout_pause_failures_total", Help: "Failed attempts to pause a timed-out sandbox, by fault code.",
		}, []string{"code"}),
	}
	c.Metrics.MustRegister(svc.pauseFailures)
	c.Outbox.Handle(outbox.TopicSandboxDelete, 8, svc.handleRemoval)
	c.Outbox.Handle(outbox.TopicTransition, 16, svc.handleTransition)
	c.Outbox.Handle(outbox.TopicSnapshot, 8, svc.handleSnapshot)
	c.Outbox.Handle(outbox.TopicNetwork, 8, svc.handleNetwork)
	c.Outbox.Handle(outbox.TopicResize, 4, svc.handleResize)
	return svc
}

func (svc *Service) SweepSteps() []sweep.Step {
	return []sweep.Step{
		{Lock: "paddock_master_lives", Run: svc.sweepTransitions},
		{Lock: "paddock_master_snapshots", Run: svc.sweepSnapshots},
	}
}

func (svc *Service) Routes() []httpapi.Route {
	return slices.Concat(
		httpapi.Tagged("sandboxes",
			httpapi.Write.Route("DELETE", roleapi.PathSandbox, "Delete a sandbox and wait until it is gone.",
				httpapi.JSON(httpapi.Strict, svc.serveDelete)),
			httpapi.Read.Route("GET", roleapi.PathSandboxList, "List active sandboxes, newest first.", httpapi.NoBody(svc.serveList),
				httpapi.Boolean("all", "include terminated sandboxes"), httpapi.TenantParam, httpapi.Query("host_id", "filter by host"),
				httpapi.Query("template_id", "filter by template id or alias"),
				httpapi.Query("state", "filter by state, such as RUNNING or PAUSED; separate several with commas"),
				httpapi.Boolean("idle_as_running", "true: for the filter by state, a sandbox in an idle pause counts as RUNNING"),
				httpapi.Query("label", "filter by label, as key=value; may be repeated"),
				httpapi.SearchParam("the ID, the name, the host, a label, or the template's ID or alias"),
				httpapi.Boolean("count", "true: also return total, the number of matches on all pages"),
				httpapi.Query("created_since", "filter by earliest creation time, in RFC 3339"),
				httpapi.Query("order", "asc: oldest first; desc is the default"),
				httpapi.Integer("limit", "page size, 1 to 1000; without limit and cursor, the list is not paged"), httpapi.NextParam),
			httpapi.Read.Route("GET", roleapi.PathSandboxInfo,
				"Get a sandbox.", httpapi.NoBody(svc.serveInfo), httpapi.Required("sandbox_id"),
				httpapi.Boolean("tokens", "true: include its tokens, unless the key is read-only"),
				httpapi.Boolean("inspect", "false: the stored state only, without querying the host")),
			httpapi.Read.Route("GET", roleapi.PathSandboxIncidents,
				"List what Paddock or its surroundings did to a sandbox, also after it has terminated.",
				httpapi.NoBody(svc.serveIncidents), httpapi.Required("sandbox_id"),
				httpapi.Boolean("strict", "true: fail if its host does not respond, instead of returning an incomplete list")),
			httpapi.Read.Route("GET", roleapi.PathSandboxFind,
				"Get a sandbox by its name in the caller's tenant, its ID, or at least the last 8 digits of that.",
				httpapi.NoBody(svc.serveFind), httpapi.Required("ref")),
		),
		httpapi.Tagged("lifecycle",
			httpapi.Write.Route("POST", roleapi.PathSandboxPause, "Pause a sandbox and wait until its state is saved on its host.",
				httpapi.JSON(httpapi.Strict, svc.servePause)),
			httpapi.Write.Route("POST", roleapi.PathSandboxResume, "Resume a paused sandbox and wait until it is usable.",
				httpapi.JSON(httpapi.Strict, svc.serveResume)),
			httpapi.Write.Route("POST", roleapi.PathSandboxUpdate, "Update a sandbox's network policy, ports or labels.",
				httpapi.JSON(httpapi.Strict, svc.serveUpdate)),
			httpapi.Write.Route("POST", roleapi.PathSandboxGrow, "Give a running sandbox more CPU or memory.",
				httpapi.JSON(httpapi.Strict, svc.serveResize)),
			httpapi.Write.Route("POST", roleapi.PathSandboxRotate, "Replace a sandbox's guest and traffic tokens, and return the new ones.",
				httpapi.JSON(httpapi.Strict, svc.serveRotate)),
			httpapi.Write.Route("POST", roleapi.PathSandboxTimeout, "Set a sandbox's idle timeout and the action on expiry.",
				httpapi.JSON(httpapi.Strict, svc.serveTimeout)),
			httpapi.Write.Route("POST", roleapi.PathSandboxRefresh, "Restart a sandbox's idle timer.",
				httpapi.JSON(httpapi.Strict, svc.serveRefresh)),
			httpapi.HostToken.Route("POST", roleapi.PathSandboxActivity, "Report sandbox activity. For proxies.",
				httpapi.JSON(httpapi.Lenient.UpTo(maxActivityBytes), svc.serveActivity)),
			httpapi.Write.Route("POST", roleapi.PathSandboxSnapshot,
				"Snapshot a sandbox without stopping it, and wait until the snapshot is ready.",
				httpapi.JSON(httpapi.Strict, svc.serveSnapshot)),
			httpapi.Write.Route("POST", roleapi.PathSandboxRollback,
				"Roll a sandbox back to one of its snapshots and wait until it is usable.",
				httpapi.JSON(httpapi.Strict, svc.serveRollback)),
			httpapi.Read.Route("GET", roleapi.PathSnapshots, "List snapshots in order of creation.", httpapi.NoBody(svc.serveSnapshots),
				httpapi.Query("sandbox_id", "filter by sandbox"), httpapi.TenantParam, httpapi.OwnParam,
				httpapi.Query("name_prefix", "filter by the start of the name"), httpapi.LimitParam, httpapi.NextParam),
			httpapi.Read.Route("GET", roleapi.PathSnapshot, "Get a snapshot.", httpapi.NoBody(svc.serveSnapshotInfo),
				httpapi.SnapshotParam),
			httpapi.Write.Route("POST", roleapi.PathSnapshotPersist, "Copy a snapshot to the object store, and wait until it is durable.",
				httpapi.JSON(httpapi.Strict, svc.serveSnapshotPersist)),
			httpapi.Write.Route("DELETE", roleapi.PathSnapshot, "Delete a snapshot. Sandboxes created from it are not affected.",
				httpapi.JSON(httpapi.Strict, svc.serveSnapshotDelete)),
		),
	)
}
