// Package sweep periodically runs the steps that recover stuck or abandoned work.
package sweep

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/wake"
	"github.com/paddock-dev/paddock/internal/store"
)

// BatchSize bounds the rows that one step handles; the rest wait for the next sweep.
const BatchSize = 100

// MaxPages bounds the pages that a step reads when their rows may remain in place.
const MaxPages = 20

// Step is one part of a sweep.
type Step struct {
	// Lock, if set, names a database lock. A master skips the step while another holds it.
	Lock string
	Run  func(context.Context) error
}

// Sweeper runs steps in order, at an interval and on demand.
type Sweeper struct {
	// StepTimeout bounds each step, so that a blocked one does not hold up the others.
	StepTimeout time.Duration

	db       *store.Store
	log      *slog.Logger
	interval time.Duration
	trigger  wake.Signal
}

// New returns a Sweeper that waits for interval between sweeps.
func New(db *store.Store, log *slog.Logger, interval time.Duration) *Sweeper {
	return &Sweeper{StepTimeout: time.Minute, db: db, log: log, interval: interval, trigger: wake.New()}
}

// Trigger starts the next sweep without waiting for the interval.
func (s *Sweeper) Trigger() { s.trigger.Fire() }

// Run sweeps until ctx ends. The first sweep starts immediately, to pick up the work
// that an earlier process left.
func (s *Sweeper) Run(ctx context.Context, steps []Step) {
	for {
		errs := make([]error, len(steps))
		for i, step := range steps {
			errs[i] = s.runStep(ctx, step)
		}
		if err := errors.Join(errs...); err != nil && ctx.Err() == nil {
			s.log.WarnContext(ctx, "sweep failed", slog.String("error", err.Error()))
		}
		select {
		case <-ctx.Done():
			return
		case <-s.trigger:
		case <-time.After(s.interval):
		}
	}
}

func (s *Sweeper) runStep(ctx context.Context, step Step) error {
	ctx, cancel := context.WithTimeout(ctx, s.StepTimeout)
	defer cancel()
	if step.Lock == "" {
		return step.Run(ctx)
	}
	_, err := s.db.WithLock(ctx, step.Lock, 0, step.Run)
	return err
}
