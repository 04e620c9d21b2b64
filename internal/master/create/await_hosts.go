package create

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
)

const hostPollInterval = 100 * time.Millisecond

// disconnected is the failure of a call that did not reach its host, whose cubelet may be restarting.
type disconnected struct {
	error
	host host.ID
}

func (d *disconnected) Unwrap() error { return d.error }

// awaitingHosts calls create. If that finds no host while one is about to report, it waits for the report
// and calls create again, for at most HostWait. It cannot continue with the same sandbox, because
// a host refuses an ID whose removal it was asked for.
func (svc *Service) awaitingHosts(ctx context.Context, create func() error) error {
	deadline := time.Now().Add(svc.HostWait)
	for {
		before, at, err := svc.Fleet.View(ctx)
		if err == nil {
			err = create()
		}
		if !errors.Is(err, fault.NoHost) && !errors.As(err, new(*disconnected)) || !svc.awaitHost(ctx, before, at, err, deadline) {
			return err
		}
	}
}

// awaitHost reports whether a host has become healthy since the view before. It waits for that
// while one is expected to.
func (svc *Service) awaitHost(ctx context.Context, before *scheduler.View, at time.Time, cause error, deadline time.Time) bool {
	svc.Fleet.Invalidate() // Another master may have received the report.
	for time.Now().Before(deadline) {
		v, now, err := svc.Fleet.View(ctx)
		if err != nil {
			return false
		}
		hosts := v.Hosts()
		if slices.ContainsFunc(hosts, func(h host.Record) bool { return svc.isHealthy(h, now) && !svc.wasHealthy(h, before, at) }) {
			return true
		}
		if !slices.ContainsFunc(hosts, func(h host.Record) bool {
			return svc.isExpected(h, now, cause)
		}) || backoff.Sleep(ctx, hostPollInterval) != nil {
			return false
		}
	}
	return false
}

func (svc *Service) isHealthy(h host.Record, now time.Time) bool {
	return host.HealthOf(h, now, svc.Placer.HostStaleAfter) == host.Healthy
}

// wasHealthy reports whether the same process of a host was healthy in an earlier view.
func (svc *Service) wasHealthy(h host.Record, v *scheduler.View, at time.Time) bool {
	old, known := v.Host(h.ID)
	return known && old.RegisteredAt.Equal(h.RegisteredAt) && svc.isHealthy(old, at)
}

// isExpected reports whether a host may be about to report.
func (svc *Service) isExpected(h host.Record, now time.Time, cause error) bool {
	switch health := host.HealthOf(h, now, svc.Placer.HostStaleAfter); {
	case h.Cordoned:
		return false
	case health == host.Unknown: // A silent host may have had no master to report to.
		return svc.Fleet.Uptime() < svc.Placer.HostStaleAfter
	case health == host.NotReady:
		return h.Reason == host.ReasonUnreported
	}
	d, ok := errors.AsType[*disconnected](cause)
	return ok && d.host == h.ID
}
