package hosts

import (
	"errors"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// These limit a quota relative to the machine's capacity. More overcommit is taken for a mistake.
const (
	maxCPUOvercommit = 20
	maxMemOvercommit = 3
	maxQuotaCount    = 10_000 // slots, and concurrent creates
)

const (
	maxDrain = 30 * 24 * time.Hour
	// drainListed bounds the remaining sandboxes that a drain's status lists.
	drainListed = 100
)

// updateSettings changes the desired settings of the request's host, audits the change with the
// detail that it returns, and responds with the host. change runs again after a conflict.
func (svc *Service) updateSettings(
	r *http.Request, action string, change func(f *host.Record, tx *store.Tx) (detail []string, err error),
) (resp client.HostResponse, err error) {
	ctx, id := r.Context(), host.ID(r.PathValue("node_id"))
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		was, err := sandboxdb.GetHost(ctx, tx, id)
		if err != nil {
			return err
		}
		detail, err := change(&was, tx)
		if err != nil {
			return err
		}
		if err := sandboxdb.PutHostSettings(ctx, tx, was); err != nil {
			return err
		}
		return audit.Record(ctx, tx, action, string(id), detail...)
	})
	svc.Fleet.Invalidate()
	if err != nil {
		return resp, err
	}
	return svc.serveHost(r) // The progress of a drain can take too long for a transaction that writes.
}

// serveCordon cordons a host, which keeps new sandboxes and templates away, or uncordons it and
// cancels its drain.
func (svc *Service) serveCordon(cordoned bool) func(*http.Request) (client.HostResponse, error) {
	action := audit.ActionHostCordon
	if !cordoned {
		action = audit.ActionHostUncordon
	}
	return func(r *http.Request) (client.HostResponse, error) {
		return svc.updateSettings(r, action, func(f *host.Record, _ *store.Tx) ([]string, error) {
			// The master must not undo an operator's cordon.
			f.Cordoned = cordoned
			switch {
			case !cordoned:
				f.Settings.Drain = host.Drain{}
				f.Settings.Moves = host.MoveReport{}
			case f.Settings.Drain.Cause == host.DrainNodeCordoned:
				// The drain keeps its cause, because the master must still start or cancel its moves.
				f.Settings.Drain.WasCordoned = true
			default:
				f.Settings.Drain.Cause = ""
			}
			return nil, nil
		})
	}
}

// serveHostLabels changes a host's operator labels. They override the labels in the host's own
// configuration.
func (svc *Service) serveHostLabels(r *http.Request, req client.HostLabelsRequest) (resp client.HostResponse, err error) {
	if err := checkLabelChange(req); err != nil {
		return resp, err
	}
	return svc.updateSettings(r, audit.ActionHostLabel, func(f *host.Record, _ *store.Tx) ([]string, error) {
		labels := map[string]string{}
		maps.Copy(labels, f.Settings.Labels)
		for _, key := range req.Remove {
			_, ours := labels[key]
			if _, has := f.Labels[key]; has && !ours {
				return nil, fault.New(fault.StateConflict,
					"label %s of host %s comes from cubelet.labels: remove it from the host's configuration", key, f.ID)
			}
			delete(labels, key)
		}
		maps.Copy(labels, req.Set)
		f.Settings.Labels = labels
		return []string{"set", pairs(req.Set), "removed", strings.Join(req.Remove, " ")}, host.CheckLabels(labels)
	})
}

func checkLabelChange(req client.HostLabelsRequest) error {
	if len(req.Set)+len(req.Remove) == 0 {
		return fault.New(fault.InvalidInput, "set and remove are both empty: specify a label")
	}
	if err := host.CheckLabels(req.Set); err != nil {
		return err
	}
	for _, key := range slices.Concat(req.Remove, slices.Collect(maps.Keys(req.Set))) {
		if err := host.CheckLabel(key, ""); err != nil {
			return err
		}
		if host.ReservedLabel(key) {
			return fault.New(fault.InvalidInput, "label %.80q is reserved: choose another key", key)
		}
	}
	for _, key := range req.Remove {
		if _, both := req.Set[key]; both {
			return fault.New(fault.InvalidInput, "label %.80q is in both set and remove", key)
		}
	}
	return nil
}

func pairs(m map[string]string) string {
	var list []string
	for _, key := range slices.Sorted(maps.Keys(m)) {
		list = append(list, key+"="+m[key])
	}
	return strings.Join(list, " ")
}

// serveHostQuota replaces a host's quota if it has the expected revision. The host receives it with
// its next heartbeat.
func (svc *Service) serveHostQuota(r *http.Request, req client.HostQuotaRequest) (client.HostResponse, error) {
	var conflict error // It is kept from UpdateWithRetry, which would retry it.
	resp, err := svc.updateSettings(r, audit.ActionHostQuota, func(f *host.Record, _ *store.Tx) ([]string, error) {
		if err := checkQuota(req, f.Capacity); err != nil {
			return nil, err
		}
		if was := f.Settings.Quota.Revision; was != req.ExpectedRevision {
			conflict = fault.New(fault.VersionConflict, "quota of host %s is at revision %d, not %d", f.ID, was, req.ExpectedRevision)
			return nil, errStaleQuota
		}
		f.Settings.Quota = host.Quota{
			Revision: req.ExpectedRevision + 1, MilliCPU: req.MilliCPU, MemBytes: req.MemBytes,
			DiskBytes: req.DiskBytes, Slots: req.Slots, CreateLimit: req.CreateConcurrentNum,
		}
		detail := []string{"revision", strconv.FormatInt(f.Settings.Quota.Revision, 10)}
		for _, field := range quotaFields(req) {
			if field.value != nil {
				detail = append(detail, field.name, strconv.FormatInt(*field.value, 10))
			}
		}
		return detail, nil
	})
	if errors.Is(err, errStaleQuota) {
		err = conflict
	}
	return resp, err
}

var errStaleQuota = errors.New("stale quota revision")

type quotaField struct {
	name  string
	value *int64
}

func quotaFields(q client.HostQuotaRequest) []quotaField {
	return []quotaField{
		{"milli_cpu", q.MilliCPU},
		{"mem_bytes", q.MemBytes},
		{"disk_bytes", q.DiskBytes},
		{"slots", q.Slots},
		{"create_concurrent_num", q.CreateConcurrentNum},
	}
}

// checkQuota rejects a quota that is implausible for the capacity. An unreported capacity sets no
// limit.
func checkQuota(q client.HostQuotaRequest, capacity host.Resources) error {
	times := func(n, factor int64) int64 {
		if n <= 0 {
			return maxAmount
		}
		return min(maxAmount, n*factor)
	}
	limit := []int64{
		times(capacity.MilliCPU, maxCPUOvercommit), times(capacity.MemBytes, maxMemOvercommit),
		times(capacity.DiskBytes, 1), maxQuotaCount, maxQuotaCount,
	}
	for i, f := range quotaFields(q) {
		if f.value != nil && (*f.value < 0 || *f.value > limit[i]) {
			return fault.New(fault.InvalidInput, "%s %d: must be 0 to %d for this host", f.name, *f.value, limit[i])
		}
	}
	if q.ExpectedRevision < 0 {
		return fault.New(fault.InvalidInput, "expected_revision %d: must not be negative", q.ExpectedRevision)
	}
	return nil
}

// serveHostDrain cordons a host and, with force, schedules the termination of what remains at the
// deadline. The drain is stored, so any master can finish it.
func (svc *Service) serveHostDrain(r *http.Request, req client.HostDrainRequest) (resp client.HostDrainResponse, err error) {
	if limit := int64(maxDrain / time.Second); req.DeadlineSeconds < 0 || req.DeadlineSeconds > limit {
		return resp, fault.New(fault.InvalidInput, "deadline_seconds %d: must be 0 to %d", req.DeadlineSeconds, limit)
	}
	if req.Move && req.Force {
		return resp, fault.New(fault.InvalidInput,
			"move and force exclude each other: move first, then drain with force to delete what remains")
	}
	var deletes []client.HostItem
	_, err = svc.updateSettings(r, audit.ActionHostDrain, func(f *host.Record, tx *store.Tx) ([]string, error) {
		d := host.Drain{RequestedAt: tx.Now, Force: req.Force, Move: req.Move}
		if req.DeadlineSeconds > 0 {
			d.Deadline = tx.Now.Add(time.Duration(req.DeadlineSeconds) * time.Second)
		}
		items, err := contents(r.Context(), tx, f.ID)
		if err != nil {
			return nil, err
		}
		f.Settings.Moves = host.MoveReport{Total: len(items)}
		if req.Force {
			// While deletion is suspended, the Drainer could not tell this drain from one that a restored database
			// contains.
			if err := installdb.CheckDelete(r.Context(), tx, installdb.Host(f.ID)); err != nil {
				return nil, err
			}
			deletes = slices.DeleteFunc(items, func(item client.HostItem) bool { return item.Kind != client.HostItemSandbox })
		}
		f.Cordoned = true
		f.Settings.Drain = d
		return []string{
			"deadline_seconds", strconv.FormatInt(req.DeadlineSeconds, 10),
			"force", strconv.FormatBool(req.Force), "move", strconv.FormatBool(req.Move),
		}, nil
	})
	if err != nil {
		return resp, err
	}
	svc.Sweeper.Trigger()
	svc.StartMoves()
	if resp, err = svc.serveDrainState(r); err == nil {
		resp.Data.Deletes = svc.DB.NameTenants(r.Context(), deletes)
	}
	return resp, err
}

func (svc *Service) serveDrainState(r *http.Request) (client.HostDrainResponse, error) {
	var view *client.HostDrain
	err := svc.DB.View(r.Context(), func(tx *store.Tx) error {
		f, err := sandboxdb.GetHost(r.Context(), tx, host.ID(r.PathValue("node_id")))
		if err != nil {
			return err
		}
		view, err = svc.drainView(r.Context(), tx, f)
		return err
	})
	return client.HostDrainResponse{Envelope: httpapi.OK(r, ""), Data: view}, err
}
