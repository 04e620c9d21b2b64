// Package create creates sandboxes, singly, in batches and as clones, and undoes the
// creates that fail.
package create

import (
	"context"
	"log/slog"
	"net/http"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/master/backlog"
	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/master/egress"
	"github.com/paddock-dev/paddock/internal/master/fleet"
	"github.com/paddock-dev/paddock/internal/master/holders"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/integrity"
	"github.com/paddock-dev/paddock/internal/master/lifecycle"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/moves"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/master/placement"
	"github.com/paddock-dev/paddock/internal/master/routing"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/master/sweep"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/openapi"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// Config contains the dependencies and settings of a Service.
type Config struct {
	DB        *masterdb.DB
	Log       *slog.Logger
	Metrics   prometheus.Registerer
	Failpoint func(name string) error
	Outbox    *outbox.Dispatcher
	Hosts     *hostconn.Pool
	Fleet     *fleet.Cache
	Placer    *placement.Placer
	Routing   *routing.Publisher
	Egress    *egress.Service
	Lifecycle *lifecycle.Service
	Fetcher   Fetcher
	Copies    *copies.Service
	Holders   *holders.Service
	Integrity *integrity.Service
	Moves     *moves.Service
	Backlog   *backlog.Backlog
	Authorize func(*http.Request, httpapi.Access) (auth.Principal, error)
	// ImageTemplate returns the caller's template of an image, which it may have to build.
	ImageTemplate func(context.Context, spec.Image) (template.ID, error)

	CreateTimeout time.Duration
	FetchTimeout  time.Duration
	GuestsOpen    bool
	E2BWaits      bool // a create through the E2B API waits for E2BWait by default
}

// Service creates sandboxes.
type Service struct {
	Config
	Heartbeat        time.Duration // the time between two heartbeats of a create in progress
	LostAfter        time.Duration // A create without a heartbeat for this long is lost.
	TakeOverAfter    time.Duration // This replaces LostAfter if the create's request has been repeated.
	HostWait         time.Duration // how long a create waits for a host that is about to report
	E2BWait          time.Duration // how long an E2B create waits for room; its SDKs give up after 60 s
	CloneSnapshotTTL time.Duration // when the snapshot of a clone expires, in case its master stops

	duration *prometheus.HistogramVec
	retries  *prometheus.CounterVec

	imageWaits imageWaits
	inProgress inProgress
}

// New returns a Service and registers its metrics.
func New(c Config) *Service {
	svc := &Service{
		Config:           c,
		Heartbeat:        time.Second,
		TakeOverAfter:    5 * time.Second,
		LostAfter:        15 * time.Second,
		HostWait:         c.CreateTimeout / 3,
		E2BWait:          40 * time.Second,
		CloneSnapshotTTL: time.Hour,
		duration: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "paddock_sandbox_create_seconds", Help: "Duration of creates by outcome.",
			Buckets: prometheus.ExponentialBuckets(0.005, 2, 14),
		}, []string{"outcome"}),
		retries: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "paddock_create_retries_total", Help: "Create attempts that failed on a host, by failure class and retry verdict.",
		}, []string{"class", "verdict"}),
	}
	c.Metrics.MustRegister(svc.duration, svc.retries)
	return svc
}

func (svc *Service) SweepSteps() []sweep.Step {
	return []sweep.Step{{Lock: "paddock_master_sandboxes", Run: svc.sweepAbandoned}}
}

// ReservationSweepSteps returns the sweep step that releases abandoned reservations.
// Every master runs it, because each has its own ledger.
func (svc *Service) ReservationSweepSteps() []sweep.Step {
	return []sweep.Step{{Run: svc.expireReservations}}
}

func (svc *Service) Routes() []httpapi.Route {
	return slices.Concat(
		httpapi.Tagged("sandboxes",
			httpapi.Write.Route("POST", roleapi.PathSandbox, "Create a sandbox and wait until it is usable.",
				httpapi.Handler{
					Serve: svc.serveCreate, In: openapi.JSON(client.SandboxCreateRequest{}), Out: openapi.JSON(client.SandboxResponse{}),
				}),
			httpapi.Write.Route("POST", roleapi.PathSandboxBatch, "Create several sandboxes, either all or none, or as many as possible.",
				httpapi.Handler{
					Serve: svc.serveBatch, In: openapi.JSON(client.SandboxBatchRequest{}), Out: openapi.JSON(client.SandboxBatchResponse{}),
				}),
			httpapi.Write.Route("POST", roleapi.PathSandboxRevoke,
				"Revoke the request ID of a create for good, delete its sandboxes, and wait until their hosts confirm.",
				httpapi.JSON(httpapi.Strict, svc.serveRevoke)),
			httpapi.Write.Route("POST", roleapi.PathSandboxPreview, "Preview a create request merged with its template.",
				httpapi.JSON(httpapi.Strict, svc.servePreview)),
		),
		httpapi.Tagged("lifecycle",
			httpapi.Write.Route("POST", roleapi.PathSandboxClone, "Clone a sandbox.",
				httpapi.Handler{
					Serve: svc.serveClone, In: openapi.JSON(client.CloneRequest{}), Out: openapi.JSON(client.SandboxBatchResponse{}),
				}),
		),
		httpapi.Tagged("scheduling",
			httpapi.Operator.Route("POST", roleapi.PathSchedule,
				"Dry-run a create: report the host that would be chosen and why others were dropped.",
				httpapi.JSON(httpapi.Strict, svc.serveSchedule),
				httpapi.Integer("limit", "how many fitting hosts and how many dropped hosts to list, 1 to 1000; the default is 100"),
				httpapi.Query("host", "list this host regardless of its rank; may be repeated"),
				httpapi.Query("seed", "a 64-bit number that breaks ties; random by default")),
			httpapi.Operator.Route("POST", roleapi.PathFakeCreate, "Dry-run a create in CubeSandbox's format.",
				httpapi.JSON(httpapi.Strict, svc.serveFakeCreate)),
		),
	)
}
