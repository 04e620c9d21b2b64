package server

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/platform/serve"
)

// readiness returns the readiness of a role, which all of its listeners share.
func (p *process) readiness(role string) *serve.Readiness {
	if p.ready == nil {
		p.ready = map[string]*serve.Readiness{}
	}
	if p.ready[role] == nil {
		p.ready[role] = &serve.Readiness{}
	}
	return p.ready[role]
}

// readyIf makes a role's readiness depend on check. The route reveals no cause, so the log has it.
func (p *process) readyIf(role string, check func(context.Context) error) *serve.Readiness {
	var failing atomic.Bool
	rd, log := p.readiness(role), p.log.With("role", role)
	rd.Check = func(ctx context.Context) error {
		err := check(ctx)
		switch changed := failing.Swap(err != nil) != (err != nil); {
		case changed && err != nil:
			log.WarnContext(ctx, "not ready", logs.Err(err))
		case changed:
			log.LogAttrs(ctx, slog.LevelInfo, "ready")
		}
		return err
	}
	return rd
}

// drainOnStop waits for ctx to end, and then lets load balancers see that the roles are unready while they
// still serve. Cubelets and controllers are behind none.
func (p *process) drainOnStop(ctx context.Context) error {
	<-ctx.Done()
	var roles sync.WaitGroup
	for role, rd := range p.ready {
		wait := context.WithoutCancel(ctx)
		if role == "cubelet" || role == "controller" {
			wait = ctx
		}
		roles.Go(func() { rd.Drain(wait) })
	}
	roles.Wait()
	return nil
}

// hostHasReported fails until the master has accepted a heartbeat, like readyAfter.
func (p *process) hostHasReported(context.Context) error {
	select {
	case <-p.cubelet.Reported():
		return nil
	default:
		return errors.New("the master has not accepted a heartbeat of this host yet")
	}
}
