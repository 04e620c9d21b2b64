package controller

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/paddock-dev/paddock/control/controlclient"
	pb "github.com/paddock-dev/paddock/control/controlpb"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/platform/wake"
)

const (
	// Signals can be lost, so every queue is also polled.
	claimInterval = 2 * time.Second
	listInterval  = 10 * time.Second
	// failurePause keeps an item whose worker failed out of the claims, so that it cannot spin.
	failurePause = time.Second
	// maxSkip limits the IDs that a claim may skip, and therefore the workers of one kind.
	maxSkip = 1000
)

// term is the work of one epoch of the lease. All of it stops when ctx ends.
type term struct {
	*Controller
	ctx     context.Context // links outlive the operations that open them
	epoch   int64
	lose    context.CancelCauseFunc
	cloud   cloudClient
	workers sync.WaitGroup

	operations, work, commands, forceStops *pool
	bindings, sandboxes                    wake.Signal
	draining                               atomic.Bool // Cloud is shutting down and asked for no more claims
	creates                                *semaphore.Weighted
	attempts                               attempts
	preloads                               chan preload
	firstAttempts                          *firstAttempts

	mu    sync.Mutex
	nodes map[string]*node // by sandbox instance id
}

func newTerm(ctx context.Context, c *Controller, epoch int64, lose context.CancelCauseFunc) *term {
	t := &term{
		Controller: c, ctx: ctx, epoch: epoch, lose: lose, cloud: newCloud(c.conn, lose),
		bindings: wake.New(), sandboxes: wake.New(), nodes: map[string]*node{},
		creates: semaphore.NewWeighted(int64(c.config.MaxCreates)), preloads: make(chan preload, maxPreloads),
		firstAttempts: newFirstAttempts(c.config.AttemptWait, c.config.MaxOperations/2),
	}
	t.operations = newPool(t, "operation", c.config.MaxOperations)
	t.work = newPool(t, "run", maxSkip)
	t.commands = newPool(t, "run", maxSkip)
	t.forceStops = newPool(t, "force_stop", maxSkip)
	return t
}

func (t *term) start() {
	t.poll("list live sandboxes", t.sandboxes, listInterval, t.syncNodes)
	t.poll("claim operations", t.operations.wake, claimInterval, t.claimOperations)
	t.poll("claim work", t.work.wake, claimInterval, t.claimWork)
	t.poll("claim thread commands", t.commands.wake, claimInterval, t.claimCommands)
	t.poll("list bindings", t.bindings, claimInterval, t.offerBindings)
	t.poll("list force stops", t.forceStops.wake, claimInterval, t.listForceStops)
	t.workers.Go(func() { t.watch(t.ctx) })
	for range maxPreloads {
		t.workers.Go(t.servePreloads)
	}
}

// poll calls f now, whenever due fires, and at each interval.
func (t *term) poll(what string, due wake.Signal, interval time.Duration, f func(context.Context) error) {
	t.workers.Go(func() {
		ticker := time.NewTicker(interval)
		defer ticker.Stop()
		for ctx := t.ctx; ctx.Err() == nil; {
			if !t.draining.Load() {
				if err := f(ctx); err != nil && ctx.Err() == nil {
					t.log.WarnContext(ctx, "a call to the cloud role failed; retrying", slog.String("call", what), logs.Err(err))
				}
			}
			select {
			case <-ctx.Done():
			case <-due:
			case <-ticker.C:
			}
		}
	})
}

// watch turns Cloud's signals into claims, and reopens the stream when it ends.
func (t *term) watch(ctx context.Context) {
	for delays := backoff.New(50*time.Millisecond, time.Second); ctx.Err() == nil; _ = delays.Wait(ctx) {
		err := controlclient.DecodeError(t.receiveSignals(ctx, delays))
		if errors.Is(err, fault.StaleController) {
			t.lose(err)
		}
		t.log.DebugContext(ctx, "the signal stream ended", logs.Err(err))
	}
}

func (t *term) receiveSignals(ctx context.Context, delays *backoff.Backoff) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := t.conn.Watch(ctx, &pb.WatchRequest{Epoch: t.epoch})
	if err != nil {
		return err
	}
	if header, _ := stream.Header(); header != nil { // otherwise Recv reports the rejection
		delays.Reset()
		t.draining.Store(false)
		for _, missed := range []wake.Signal{t.sandboxes, t.operations.wake, t.work.wake, t.commands.wake, t.bindings, t.forceStops.wake} {
			missed.Fire()
		}
	}
	for {
		signal, err := stream.Recv()
		if err != nil {
			return err
		}
		switch signal.GetSignal().(type) {
		case *pb.WatchResponse_OperationAvailable:
			t.operations.wake.Fire()
		case *pb.WatchResponse_WorkAvailable:
			t.work.wake.Fire()
		case *pb.WatchResponse_ThreadCommandAvailable:
			t.commands.wake.Fire()
		case *pb.WatchResponse_RuntimeControlChanged:
			t.bindings.Fire()
			t.forceStops.wake.Fire()
		case *pb.WatchResponse_Drain:
			t.draining.Store(true)
		}
	}
}

// pool runs at most one worker for each item, so that a slow item does not block the others.
type pool struct {
	term  *term
	item  string // the kind of item, for the log
	limit int
	wake  wake.Signal // fires when a worker ends

	mu   sync.Mutex
	busy map[string]struct{}
}

func newPool(t *term, item string, limit int) *pool {
	return &pool{term: t, item: item, limit: limit, wake: wake.New(), busy: map[string]struct{}{}}
}

// skip returns the items that have a worker, and whether the pool is full.
func (p *pool) skip() (ids []string, full bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Collect(maps.Keys(p.busy)), len(p.busy) >= p.limit
}

// start runs work in the background, unless the item has a worker or the pool is full.
func (p *pool) start(ctx context.Context, id string, work func() error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, busy := p.busy[id]; busy || len(p.busy) >= p.limit {
		return
	}
	p.busy[id] = struct{}{}
	p.term.workers.Go(func() {
		if err := work(); err != nil && ctx.Err() == nil {
			level := slog.LevelWarn
			if superseded(err) {
				level = slog.LevelDebug
			}
			p.term.log.Log(ctx, level, "work failed and will be claimed again if it is still due", slog.String(p.item, id), logs.Err(err))
			_ = backoff.Sleep(ctx, failurePause) // the item is released either way
		}
		p.mu.Lock()
		delete(p.busy, id)
		p.mu.Unlock()
		p.wake.Fire()
	})
}

// superseded reports whether err only means that Cloud's state moved on during the work.
func superseded(err error) bool {
	return errors.Is(err, errNodeClosed) || isAny(err, fault.StaleOperation, fault.VersionConflict, fault.StaleEffect, fault.ForceStopPending,
		fault.ForceStopCompleted, fault.StaleRuntimeControl, fault.StaleNode, fault.StaleSandbox, fault.ExecutionClosed, fault.DispatchConflict)
}
