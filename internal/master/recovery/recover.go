package recovery

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/master/holders"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/installdb"
)

// run is one recovery. Each object changes in a transaction of its own, and the suspension ends last, so an
// interrupted run can be repeated.
type run struct {
	*Service
	req  client.RecoverRequest
	resp client.RecoverResponse

	hosts      map[host.ID]holders.Inventory
	records    map[string]copies.Record // of the unknown copies, by name
	tombstones map[string]time.Time
	adopted    map[string]string // the name of each object's new copy, by ID
	blocked    map[string]bool   // objects with a later copy that stays unknown
}

func (svc *Service) serveRecover(r *http.Request, req client.RecoverRequest) (client.RecoverResponse, error) {
	if err := spec.CheckRequestID(req.RequestID); err != nil {
		return client.RecoverResponse{}, err
	}
	rc := &run{
		Service: svc, req: req, resp: client.RecoverResponse{Envelope: httpapi.OK(r, req.RequestID), Items: []client.RecoveredItem{}},
		records: map[string]copies.Record{}, adopted: map[string]string{}, blocked: map[string]bool{},
	}
	ctx, cancel := svc.Copies.Tasks.Detach(r.Context(), svc.Copies.Timeout) // It may outlast a load balancer's timeout.
	defer cancel()
	locked, err := svc.DB.WithLock(ctx, "paddock_recover", 0, rc.recover)
	if err == nil && !locked {
		err = &fault.Error{
			Code: fault.StateConflict, Message: "another recovery is in progress", Remedy: "run the command again when it has finished",
		}
	}
	return rc.resp, err
}

func (rc *run) recover(ctx context.Context) error {
	if err := rc.surveyHosts(ctx); err != nil {
		return err
	}
	used, err := rc.Copies.StoreInUse(ctx)
	if err == nil && used {
		err = rc.recoverStore(ctx)
	}
	if err != nil {
		return err
	}
	if err := rc.outdateCopies(ctx); err != nil {
		return err
	}
	return rc.update(ctx, func(tx *store.Tx) error { return rc.finish(ctx, tx) })
}

// outdateCopies finds the objects that were used after the backup, and not uploaded again.
func (rc *run) outdateCopies(ctx context.Context) error {
	problems, err := store.Read(ctx, rc.DB, func(tx *store.Tx) ([]installdb.Location, error) { return installdb.Problems(ctx, tx) })
	if err != nil || len(problems) == 0 || rc.req.DryRun {
		return err
	}
	for _, has := range rc.hosts {
		for id, held := range has {
			err := rc.update(ctx, func(tx *store.Tx) error {
				if _, err := rc.Holders.ReleaseIfSuperseded(ctx, tx, id, rc.hosts); err != nil {
					return err
				}
				return holders.OutdateIfLater(ctx, tx, id, held)
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

var errDryRun = errors.New("dry run")

// update runs a transaction, which a dry run rolls back.
func (rc *run) update(ctx context.Context, change func(*store.Tx) error) error {
	err := rc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		if err := change(tx); err != nil || !rc.req.DryRun {
			return err
		}
		return errDryRun
	})
	if errors.Is(err, errDryRun) {
		return nil
	}
	return err
}

func (rc *run) recoverStore(ctx context.Context) error {
	l, err := rc.Copies.CompareStore(ctx)
	if copies.IsOtherStore(err) && rc.req.TakeOver {
		rc.resp.Warnings = append(rc.resp.Warnings, "this master's store replaces the recorded one; copies that it lacks become FAILED")
		if rc.req.DryRun {
			ctx = copies.WithAnyStore(ctx)
			err = nil
		} else if err = rc.update(ctx, func(tx *store.Tx) error { return durabledb.UnpinStore(ctx, tx) }); err == nil {
			l, err = rc.Copies.CompareStore(ctx)
		}
	}
	if err != nil || l.Problem == installdb.Foreign && !rc.req.TakeOver {
		return err
	}
	if !rc.req.DryRun {
		if err := rc.Copies.Audit(ctx); err != nil {
			return err
		}
	}
	var records []copies.Record
	if records, rc.tombstones, err = rc.Copies.Unknown(ctx); err != nil {
		return err
	}
	for _, r := range records {
		rc.records[r.Copy.Name] = r
	}
	if err := rc.applyTombstones(ctx); err != nil {
		return err
	}
	for _, r := range records {
		if err := rc.resolve(ctx, r); err != nil {
			return err
		}
	}
	return nil
}

// finish ends the suspensions.
func (rc *run) finish(ctx context.Context, tx *store.Tx) error {
	problems, err := installdb.Problems(ctx, tx)
	if err != nil {
		return err
	}
	rc.resp.Ended = nil
	rc.resp.Remaining = nil
	for _, l := range problems {
		if l.Problem == installdb.Foreign && rc.isUnused(l, tx.Now) {
			if err := installdb.Forget(ctx, tx, l.Name); err != nil {
				return err
			}
			continue
		}
		if l.Problem == installdb.Foreign && !rc.req.TakeOver {
			rc.resp.Remaining = append(rc.resp.Remaining, suspension(l))
			continue
		}
		if err := installdb.Accept(ctx, tx, l); err != nil {
			return err
		}
		rc.resp.Ended = append(rc.resp.Ended, suspension(l))
	}
	if len(rc.resp.Ended) > 0 {
		err = rc.reviewSpares(ctx, tx)
	}
	if err == nil && rc.req.Discard && len(rc.resp.Remaining) == 0 {
		err = installdb.Discard(ctx, tx)
	}
	if err != nil {
		return err
	}
	return audit.Record(ctx, tx, audit.ActionRecover, "installation",
		"take_over", strconv.FormatBool(rc.req.TakeOver), "discard", strconv.FormatBool(rc.req.Discard))
}

// unusedAfter exceeds the interval at which each role compares its store.
const unusedAfter = 2 * time.Hour

// isUnused reports whether a foreign location is a removed host, or a store that no role has any more. If it
// returns, its mark reveals the problem again.
func (rc *run) isUnused(l installdb.Location, now time.Time) bool {
	if id, isHost := strings.CutPrefix(l.Name, installdb.Host("")); isHost {
		_, registered := rc.hosts[host.ID(id)]
		return !registered
	}
	return l.Seen.Installation != "" && now.Sub(l.ComparedAt) > unusedAfter
}

// reviewSpares cancels the removals from hosts that the restored database had planned, unless the host shows
// that its data is no later than the copy. That data is then quarantined.
func (rc *run) reviewSpares(ctx context.Context, tx *store.Tx) error {
	spares, err := durabledb.AllSpares(ctx, tx)
	for _, p := range spares {
		c, err := durabledb.Get(ctx, tx, p.ID)
		if err != nil {
			return err
		}
		has := rc.hosts[p.HostID]
		if rc.deleted(p.ID) || has[p.ID].Ended || has != nil && c.Damage == "" && has[p.ID].Version <= int64(max(c.HostGeneration, 0)) {
			continue
		}
		if err := durabledb.ForgetSpare(ctx, tx, p.ID, p.HostID); err != nil {
			return err
		}
	}
	return err
}

func (rc *run) report(ctx context.Context, action string, r copies.Record, note string) {
	o := r.Object
	item := client.RecoveredItem{
		Action: action, Kind: string(o.Kind), ID: o.ID, Name: o.Name,
		AsOf: httpapi.OptionalTimestamp(r.Copy.SavedAt), Tenant: r.Tenant.Slug, Note: note,
	}
	if o.ID == "" {
		item.ID = r.Copy.Name
	} else if item.Tenant == "" {
		item.Tenant = rc.DB.TenantNamer(ctx)(o.Tenant)
	}
	rc.resp.Items = append(rc.resp.Items, item)
}
