package lifecycle

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// proxyDelay gives the proxies time to learn of the new tokens. It lasts for a few of their polls for changed routes.
const proxyDelay = 300 * time.Millisecond

func (svc *Service) serveRotate(r *http.Request, req client.RotateTokensRequest) (resp client.SandboxResponse, err error) {
	if err := cmp.Or(spec.CheckSandboxID(req.SandboxID), spec.CheckRequestID(req.RequestID)); err != nil {
		return resp, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), svc.TransitionTimeout)
	defer cancel()
	s, release, err := svc.KeepAwake(ctx, sandbox.ID(req.SandboxID), sandbox.ForState, nil)
	if err != nil {
		return resp, err
	}
	defer release()
	err = svc.whenStable(ctx, s.ID, func(now sandbox.Sandbox) (err error) {
		if err = svc.checkRotation(ctx, now); err == nil {
			s, err = svc.replaceTokens(ctx, now)
		}
		return err
	})
	if err != nil {
		return resp, err
	}
	if err := svc.whenStable(ctx, s.ID, func(now sandbox.Sandbox) error { return svc.Egress.SendNetwork(ctx, now) }); err != nil {
		return resp, fmt.Errorf("sandbox %s has new tokens, but its guest may accept the old one until a retry succeeds: %w", s.ID, err)
	}
	if resp, err = svc.sandboxResponse(r, req.RequestID, s, backoff.Sleep(ctx, proxyDelay)); err == nil {
		resp.Sandbox.AccessToken = s.Lifecycle.AccessToken
		resp.Sandbox.TrafficToken = s.Lifecycle.TrafficToken
	}
	return resp, err
}

// checkRotation returns why a sandbox's tokens cannot be replaced now. It also makes the host complete any earlier
// rotation, so that a guest always has either the token in its host's journal or the one in the database.
func (svc *Service) checkRotation(ctx context.Context, s sandbox.Sandbox) error {
	switch {
	case !slices.Contains(stable, s.State):
		return StateError(s)
	case s.Metadata[spec.LabelBuildRunning] != "":
		return cmp.Or(CheckNotBuilding(ctx, s), fault.New(fault.StateConflict, "a build is using the token of sandbox %s", s.ID))
	case s.Lifecycle.AccessToken == "" && s.Lifecycle.TrafficToken == "":
		return &fault.Error{
			Code: fault.StateConflict, Message: "sandbox " + string(s.ID) + " has no tokens",
			Remedy: "create a sandbox with `secure: true`",
		}
	}
	return svc.Egress.SendNetwork(ctx, s)
}

// replaceTokens stores new tokens, with the outbox message that sends them to the host.
func (svc *Service) replaceTokens(ctx context.Context, checked sandbox.Sandbox) (s sandbox.Sandbox, err error) {
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
		if s, err = sandboxdb.GetSandbox(ctx, tx, checked.ID); err != nil || s.Lifecycle.AccessToken != checked.Lifecycle.AccessToken {
			return err // If the token has changed, a concurrent call has replaced it.
		}
		if !slices.Contains(stable, s.State) {
			return StateError(s)
		}
		for _, token := range []*string{&s.Lifecycle.AccessToken, &s.Lifecycle.TrafficToken} {
			if *token != "" {
				*token = id.Secret("", 32)
			}
		}
		s.Lifecycle.Revision++
		if err := audit.Record(audit.For(ctx, s.Tenant), tx, audit.ActionSandboxRotate, string(s.ID)); err != nil {
			return err
		}
		return svc.saveUpdate(ctx, tx, &s, true, outboxDelay)
	})
	return s, err
}
