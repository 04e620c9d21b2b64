package roleapi

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/apicall"
)

// releaseCheckTimeout bounds how long a peer that does not respond can delay the start of a role.
const releaseCheckTimeout = time.Second

// RefuseOldRelease returns the error for a process that is too old to run beside this version. The process is
// named as in "the cubelet of host worker-1".
func RefuseOldRelease(process string) error {
	return &fault.Error{
		Code:    fault.OlderVersionRunning,
		Message: process + " runs release 0.3.0 or earlier, which cannot run beside release 0.6.0 or later",
		Remedy:  `stop every process of the old release, and then start the new version with the same data; see "Upgrade with a stop" in docs/upgrading.md`,
	}
}

// CheckRelease returns fault.OlderVersionRunning if the master is too old to run beside this version.
// It returns nil if the master does not respond, because roles may start in any order.
func (c *HostClient) CheckRelease(ctx context.Context) error {
	return checkRelease(ctx, c.Caller, PathProcessesWithToken)
}

// RequireRelease is like CheckRelease, but it also fails if the master does not respond.
func (c *HostClient) RequireRelease(ctx context.Context) error {
	return requireRelease(ctx, c.Caller, PathProcessesWithToken)
}

// CheckRelease returns fault.OlderVersionRunning if the template center is too old to run beside this version.
// It returns nil if the template center does not respond.
func (c *CenterClient) CheckRelease(ctx context.Context) error {
	return checkRelease(ctx, c.Caller, PathTCImageResolve)
}

func checkRelease(ctx context.Context, peer apicall.Caller, path string) error {
	ctx, cancel := context.WithTimeout(ctx, releaseCheckTimeout)
	defer cancel()
	peer.RetryTime = 0
	if err := requireRelease(ctx, peer, path); errors.Is(err, fault.OlderVersionRunning) {
		return err
	}
	return nil
}

// requireRelease recognizes an old peer, which does not tell its version, by a route that 0.4.0 added.
// That route takes only POST, so a GET has no effect: a recent peer responds that the method is wrong,
// and an old one that it has no such path. Only Paddock's own not_found counts, and no 404 of a load balancer.
func requireRelease(ctx context.Context, peer apicall.Caller, path string) error {
	err := peer.Call(ctx, http.MethodGet, path, nil, nil)
	if errors.Is(err, fault.NotFound) {
		return RefuseOldRelease("the " + peer.Peer + " at " + peer.Base)
	}
	if response, ok := errors.AsType[*apicall.StatusError](err); ok && response.Status < http.StatusInternalServerError {
		return nil
	}
	return err
}
