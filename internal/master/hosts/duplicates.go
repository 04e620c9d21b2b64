package hosts

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

const (
	maxDuplicates = 32 // how many are remembered for each host
	// duplicateRefresh is how often a duplicate that keeps retrying is recorded and logged again.
	duplicateRefresh = time.Minute
	// heartbeatTransit bounds how long after a cubelet's end its last heartbeat may be recorded.
	heartbeatTransit = 2 * time.Second
)

// claim is a machine's attempt to register under a host's ID.
type claim struct {
	host.Record

	probed    host.Record  // the registered host, if it is not evidently the same machine
	responder host.Machine // the machine that answers at that host's address
	probeErr  error
}

// sameMachine reports whether two records describe one machine. If neither names its machine, as in the stored row of a
// cubelet of 0.3.0, it compares their addresses.
func sameMachine(a, b host.Record) bool {
	return a.Machine == b.Machine && (a.Machine != "" || hostconn.Address(a) == hostconn.Address(b))
}

// newClaim returns the claim of a registration. If that may come from another machine than the one that holds the ID,
// it asks who answers at the holder's address.
func (svc *Service) newClaim(r *http.Request, registration host.Registration) (claim, error) {
	c := claim{Record: host.Record{Registration: registration}}
	if err := svc.checkPeer(r, c.ID); err != nil {
		return c, err
	}
	holder, err := svc.DB.Host(r.Context(), c.ID)
	if err == nil && !sameMachine(holder, c.Record) {
		c.probed = holder
		c.responder, c.probeErr = svc.Hosts.Probe(r.Context(), holder)
	}
	return c, ignore.Error(err, fault.HostUnknown)
}

// judgeClaim returns a refusal if the ID belongs to another machine. The caller commits tx either way. A confirmed
// duplicate is also refused while the host is down, or it would take the ID during the host's next reboot.
func (svc *Service) judgeClaim(ctx context.Context, tx *store.Tx, c claim) (refusal, err error) {
	if registered, err := sandboxdb.LockHost(ctx, tx, c.ID); !registered {
		return nil, err
	}
	holder, err := sandboxdb.GetHost(ctx, tx, c.ID)
	if err != nil || sameMachine(holder, c.Record) {
		return nil, err
	}
	address := hostconn.Address(c.Record)
	refusal = fault.New(fault.HostIDTaken,
		"host %s is another machine, at %s; set a different cubelet.node_id on the one at %s, "+
			"or to replace the host, stop it and run `paddock host readmit %[1]s`",
		c.ID, hostconn.Address(holder), address)
	if !sameMachine(holder, c.probed) {
		return refusal, nil // The holder has registered a moment ago.
	}
	d := host.Duplicate{Machine: c.Machine, Address: address, FirstAt: tx.Now}
	list := &holder.Settings.Duplicates
	known := slices.IndexFunc(*list, func(d host.Duplicate) bool { return d.Matches(c.Machine, address) })
	if known >= 0 {
		d = (*list)[known]
		*list = slices.Delete(*list, known, known+1)
	}
	confirmed := d.Confirmed || c.holderResponded() || holder.HeartbeatAt.Sub(d.FirstAt) > heartbeatTransit
	switch ok, err := svc.mayReplace(ctx, tx, c, holder, confirmed); {
	case err != nil, ok && known < 0:
		return nil, err
	case ok:
		return nil, sandboxdb.PutHostSettings(ctx, tx, holder)
	case confirmed == d.Confirmed && tx.Now.Sub(d.LastAt) < duplicateRefresh:
		return refusal, nil
	}
	svc.Log.WarnContext(ctx, "refused a second machine with a host's ID", slog.String("host_id", string(c.ID)), logs.Err(refusal))
	d.Machine = c.Machine
	d.Address = address
	d.LastAt = tx.Now
	d.Confirmed = confirmed
	*list = append((*list)[max(0, len(*list)+1-maxDuplicates):], d)
	return refusal, sandboxdb.PutHostSettings(ctx, tx, holder)
}

// holderResponded reports whether the machine that holds the ID has answered, and is not the claimant.
func (c claim) holderResponded() bool {
	return c.probeErr == nil && c.responder == c.probed.Machine && c.responder != c.Machine
}

func (svc *Service) mayReplace(ctx context.Context, tx *store.Tx, c claim, holder host.Record, confirmed bool) (bool, error) {
	responder := holder
	responder.Machine = c.responder
	// Hosts cannot report while the masters are down.
	silent := min(tx.Now.Sub(holder.HeartbeatAt), time.Since(svc.Uptime.Started)) > svc.HostStaleAfter
	switch {
	case c.probeErr == nil && sameMachine(responder, c.Record):
		// The claimant answers at the holder's address, as after a reboot, an upgrade or a restore in place.
		return true, nil
	case c.holderResponded():
		return false, nil
	case confirmed && silent:
		items, err := contents(ctx, tx, holder.ID)
		return len(items)+holder.Settings.Quarantined == 0, err
	}
	changedPort := c.IP == holder.IP && errors.Is(c.probeErr, fault.HostUnreachable)
	return !confirmed && (silent || changedPort), nil
}

// forgetDuplicates clears the record of a host's duplicates, so that any machine may replace the host once it has
// stopped. It reports whether there were any.
func forgetDuplicates(ctx context.Context, tx *store.Tx, id host.ID) (bool, error) {
	f, err := sandboxdb.GetHost(ctx, tx, id)
	if err != nil || len(f.Settings.Duplicates) == 0 {
		return false, ignore.Error(err, fault.HostUnknown)
	}
	f.Settings.Duplicates = nil
	return true, sandboxdb.PutHostSettings(ctx, tx, f)
}

// duplicateWarnings names the duplicates that are still retrying.
func duplicateWarnings(f host.Record, now time.Time) (warnings []string) {
	for _, d := range f.Settings.Duplicates {
		if now.Sub(d.LastAt) < 2*duplicateRefresh {
			warnings = append(warnings,
				fmt.Sprintf("another machine, at %s, was refused the id %s; set a different cubelet.node_id there", d.Address, f.ID))
		}
	}
	return warnings
}

// checkStopped refuses to replace the key of a host that still responds with it.
func (svc *Service) checkStopped(ctx context.Context, id host.ID) error {
	f, err := svc.DB.Host(ctx, id)
	if err != nil {
		return ignore.Error(err, fault.HostUnknown)
	}
	if _, err := svc.Hosts.Probe(ctx, f); err == nil {
		return fault.New(fault.HostIDTaken, "host %s is running at %s; to replace it, stop it or run `paddock host revoke %[1]s`",
			id, hostconn.Address(f))
	}
	return ctx.Err()
}
