package jobs

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/sysstat"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

const (
	heartbeatTimeout    = 5 * time.Second
	minHeartbeatBackoff = 100 * time.Millisecond
	maxHeartbeatBackoff = 2 * time.Second // creates wait for the first heartbeat after an outage

	// Changes trigger at most this many heartbeats a second, after a burst. Each is a write to the database.
	earlyHeartbeats = 4
	earlyBurst      = 16
)

// Master receives a host's registration and heartbeats.
type Master interface {
	RegisterWithAnswer(context.Context, roleapi.HostRegisterRequest) (roleapi.HostRegisterAnswer, error)
	Exchange(context.Context, host.ID, roleapi.HostStatusRequest) (roleapi.HostStatusAnswer, error)
}

// Heartbeat reports a host to the master.
type Heartbeat struct {
	Host     host.ID
	Master   Master
	Interval time.Duration
	Log      *slog.Logger
	Wake     <-chan struct{} // triggers an early heartbeat
	Accepted chan<- struct{} // closed after the first successful heartbeat

	Registration func() (roleapi.HostRegisterRequest, error)
	Registered   func(context.Context, roleapi.HostMarkAnswer)
	Status       func() (roleapi.HostStatusRequest, error)
	Apply        func(context.Context, roleapi.HostStatusRequest, roleapi.HostStatusAnswer)
	Revoked      func() // called when the master rejects the host's certificate

	registered bool
	artifacts  string // the digest of the list that the master has
	load       sysstat.CPUSampler
}

// Run registers the host and sends heartbeats until ctx ends: periodically, at once after
// a change, and with exponential backoff while they fail.
func (h *Heartbeat) Run(ctx context.Context) {
	var logged *fault.Code
	retry := backoff.New(minHeartbeatBackoff, maxHeartbeatBackoff)
	accepted := sync.OnceFunc(func() { close(h.Accepted) })
	early := rate.NewLimiter(earlyHeartbeats, earlyBurst)
	h.load.Sample()
	for {
		err := h.send(ctx)
		delay := h.Interval
		var changed <-chan struct{} // nil after an error, so that changes do not cut the backoff short
		switch {
		case err == nil:
			accepted()
			logged, changed = nil, h.Wake
			retry.Reset()
		case errors.Is(err, fault.HostUnknown):
			delay = minHeartbeatBackoff // the host only needs to register again
		case ctx.Err() == nil:
			if errors.Is(err, fault.HostRevoked) {
				h.Revoked()
			}
			// Log once per outage and cause.
			if logged != fault.Of(err) {
				h.Log.WarnContext(ctx, "failed to send a heartbeat to the master", logs.Err(err))
			}
			logged, delay = fault.Of(err), retry.Next()
		}
		// Add jitter so that hosts do not send heartbeats in lockstep.
		delay += time.Duration((rand.Float64() - 0.5) * 0.2 * float64(delay))
		select {
		case <-ctx.Done():
			return
		case <-time.After(delay):
		case <-changed:
			_ = backoff.Sleep(ctx, min(delay, early.Reserve().Delay())) // send notices the end of ctx
		}
	}
}

func (h *Heartbeat) send(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, heartbeatTimeout)
	defer cancel()
	if !h.registered {
		registration, err := h.Registration()
		if err != nil {
			return err
		}
		answer, err := h.Master.RegisterWithAnswer(ctx, registration)
		if err != nil {
			return err
		}
		h.Registered(ctx, answer.HostMarkAnswer)
		h.registered, h.artifacts = true, ""
	}
	status, err := h.Status()
	if err != nil {
		return err
	}
	status.CPUUtil = h.load.Sample()
	response, err := h.Master.Exchange(ctx, h.Host, status.Abridged(h.artifacts))
	h.artifacts = response.ArtifactsDigest
	if errors.Is(err, fault.HostUnknown) {
		h.registered = false
	}
	if err == nil {
		h.Apply(ctx, status, response)
	}
	return err
}
