// Package dockerapi serves a subset of Docker's Engine API to programs on the user's own machine.
//
// It is a client of the master. A container is a sandbox whose guest runs the main process and keeps its state and
// log (see package containerlink), so this package stores nothing, and several servers see the same containers.
// An image is a template.
//
// A harness may grade output that was cut short as a wrong answer. So when Paddock fails a container, every later
// call on that container fails, and [Server.Failures] names it.
package dockerapi

import (
	"context"
	"errors"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/periodic"
)

const (
	// patience is how long a call is repeated while Paddock is unreachable. A guest waits as long for its clients.
	patience = 2 * time.Minute
	// lingerQuiet is how long Linger waits for a further call.
	lingerQuiet = time.Second
	lingerLimit = 30 * time.Second
)

// Config has the dependencies and settings of a Server.
type Config struct {
	API     *client.Client
	Version string // of Paddock

	// CPU, Memory and Disk are the sizes of containers that ask for none. An empty one means the template's size
	// for a template, and a default for an image.
	CPU, Memory, Disk string
	Driver            string
	Network           client.NetworkConfig
	Wait              time.Duration // how long a create waits for capacity or quota
	IgnoredCaps       []string      // capabilities that are dropped from requests
	IgnoredOptions    []string      // options that are dropped from requests, instead of being refused
	// Recording, unless it is nil, is the volume in which containers record their downloads or from which they replay
	// them. The server names the task of each container after its image.
	Recording *client.NamedVolumeMount

	// Warn reports a problem that no response can carry. It is called concurrently.
	Warn func(message string)
	// Log, unless it is nil, gets a line for each call that has ended. It is called concurrently.
	Log func(line string)
}

// Failure is a reason not to trust a harness's results.
type Failure struct {
	Subject string // the name of a container, or a call
	Err     error
	Kind    FailureKind
}

// FailureKind says what has gone wrong.
type FailureKind int

// The kinds of a Failure.
const (
	Failed  FailureKind = iota // Paddock has failed a container
	Missed                     // a container has asked for a download that its recording cannot give
	Refused                    // a client has asked for something unsupported to be made or run
)

// Server serves Docker's API for one tenant.
type Server struct {
	Config
	ctx        context.Context // ends when the server stops
	stop       context.CancelFunc
	tenant     string // its ID
	tenantName string
	platform   string // of the hosts, such as "linux/amd64"
	work       sync.WaitGroup

	recordingBytes int64 // the size of the recording's volume
	conclusions    sync.WaitGroup

	imageConfigs sync.Map // template ID to imageConfig
	imageIDs     sync.Map // image ID to image
	holds        *holds

	mu         sync.Mutex
	containers map[string]*container // by ID
	execs      map[string]*execution // by ID
	trials     map[string]*trial     // by the ID of their container
	networks   map[string]*network   // by name
	warned     map[string]bool
	failures   []Failure
	cleanups   int       // stops and removals in progress
	lastCall   time.Time // when the last call began, or the last cleanup ended
}

// New returns a server after it has checked the login, and that the master has the routes that it needs.
func New(ctx context.Context, c Config) (*Server, error) {
	caller, err := c.API.WhoAmI(ctx)
	if err != nil {
		return nil, err
	}
	if _, err := c.API.FindPulledImage(ctx, "scratch"); err != nil && !errors.Is(err, fault.ImageNotFound) {
		return nil, err
	}
	limits, err := c.API.UploadLimits(ctx)
	if err != nil {
		return nil, err
	}
	s := &Server{
		Config: c, tenant: caller.TenantID, tenantName: caller.Tenant, platform: limits.Platform,
		containers: map[string]*container{}, execs: map[string]*execution{}, trials: map[string]*trial{},
		networks: map[string]*network{}, warned: map[string]bool{}, holds: newHolds(),
	}
	if err := s.checkRecording(ctx); err != nil {
		return nil, err
	}
	s.ctx, s.stop = context.WithCancel(context.WithoutCancel(ctx))
	return s, nil
}

// Serve serves l and keeps the tenant's containers from expiring, until ctx ends. The containers keep running,
// except those that record their downloads or have bind mounts.
func (s *Server) Serve(ctx context.Context, l net.Listener) error {
	web := &http.Server{Handler: s, ReadHeaderTimeout: time.Minute, BaseContext: func(net.Listener) context.Context { return s.ctx }}
	defer context.AfterFunc(ctx, func() { _ = web.Close() })()
	s.work.Go(func() {
		s.renew(s.ctx)
		periodic.Run(s.ctx, renewInterval, s.renew)
	})
	err := web.Serve(l)
	s.learnFailures()
	s.leave()
	s.mu.Lock()
	s.stop()
	s.mu.Unlock()
	s.work.Wait()
	s.finishTrials()
	s.releaseHolds()
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return err
}

// leave stops the containers whose mounts nothing would copy any more, and frees what stopped and failed ones hold.
func (s *Server) leave() {
	var group errgroup.Group
	group.SetLimit(maxParallel)
	for _, c := range s.known() {
		group.Go(func() error {
			c.leave()
			return nil
		})
	}
	_ = group.Wait() // never fails
}

func (c *container) leave() {
	if c.failed() != nil {
		c.discardFailed()
		return
	}
	if state := c.current(); c.mirrors != nil && state.Running {
		c.s.Warn("stopping container " + c.name + ", because its bind mounts are copied only while this `paddock docker` runs")
		_ = c.terminate(c.ctx, state, sigkill) // a failure has been recorded
		if c.Host.AutoRemove {
			_ = c.await(c.ctx, func() bool { return c.phase == removed })
		}
	}
	if state := c.current(); !state.Running && state.Exits > 0 {
		c.restNow()
	}
}

// track makes Serve wait until done is called, unless it is already waiting.
func (s *Server) track() (done func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil {
		return func() {}
	}
	s.work.Add(1)
	return s.work.Done
}

// Linger returns when the programs that used the server seem to have finished their cleanup. Some start
// `docker stop` in the background as they exit.
func (s *Server) Linger(ctx context.Context) {
	for start := time.Now(); time.Since(start) < lingerLimit; {
		remaining := slices.ContainsFunc(s.known(), (*container).awaitsCleanup)
		s.mu.Lock()
		busy := s.cleanups > 0 || remaining && min(time.Since(start), time.Since(s.lastCall)) < lingerQuiet
		s.mu.Unlock()
		if !busy || backoff.Sleep(ctx, 10*time.Millisecond) != nil {
			return
		}
	}
}

// beginCleanup makes Linger wait until done is called.
func (s *Server) beginCleanup() (done func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cleanups++
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.cleanups--
		s.lastCall = time.Now()
	}
}

// Failures returns the failures and the misses of the containers that this server's clients have used.
func (s *Server) Failures() []Failure {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.failures)
}

func (s *Server) recordFailure(name string, err error) {
	s.mu.Lock()
	s.failures = append(s.failures, Failure{Subject: name, Err: err})
	s.mu.Unlock()
	s.Warn("Paddock failed container " + name + ": " + err.Error())
}

func (s *Server) recordMiss(name string, err error) {
	s.mu.Lock()
	s.failures = append(s.failures, Failure{Subject: name, Err: err, Kind: Missed})
	s.mu.Unlock()
	s.Warn("container " + name + " missed a download: " + err.Error())
}

// transientCodes are the faults after which the same call may succeed, once a part of Paddock is back or less busy.
var transientCodes = []*fault.Code{
	fault.PeerUnavailable, fault.ServerStopping, fault.StoreUnavailable, fault.HostUnreachable, fault.GuestUnreachable,
	fault.DeadlineExceeded, fault.TooManyRequests, fault.QueueFull, fault.HostBusy,
}

func transient(err error) bool { return err != nil && slices.Contains(transientCodes, fault.Of(err)) }

// retry repeats a call of the master while its errors are transient or have one of the further codes, for at most limit
// after the first. If ctx ends after a transient error, the error is errAbandoned.
func retry[T any](ctx context.Context, limit time.Duration, call func() (T, error), further ...*fault.Code) (T, error) {
	var failedAt time.Time
	outage := false
	for delays := backoff.New(25*time.Millisecond, time.Second); ; {
		result, err := call()
		if err != nil && ctx.Err() == nil && (transient(err) || slices.Contains(further, fault.Of(err))) {
			outage = transient(err)
			if failedAt.IsZero() {
				failedAt = time.Now()
			}
			if time.Since(failedAt) < limit && delays.Wait(ctx) == nil {
				continue
			}
		}
		if err != nil && ctx.Err() != nil && outage {
			err = errAbandoned
		}
		return result, err
	}
}
