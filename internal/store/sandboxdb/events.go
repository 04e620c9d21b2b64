package sandboxdb

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/eventdb"
)

const (
	reasonRequest    = "request"
	reasonTimeoutSet = eventdb.ReasonTimeoutSet
	e2bPrefix        = "sandbox.lifecycle."
)

// sandboxEvent returns the event sandbox.WHAT. e2b is the last word of its type in E2B's API, or empty.
func sandboxEvent(s sandbox.Sandbox, what, e2b, reason string) eventdb.Event {
	e := eventdb.Event{
		Owner: s.Tenant, Type: "sandbox." + what, Subject: string(s.ID), Reason: reason,
		Detail: map[string]string{"template_id": string(s.TemplateID), "host_id": string(s.HostID)},
	}
	if !slices.Contains([]sandbox.State{sandbox.Allocating, sandbox.Starting, sandbox.Pausing, sandbox.Resuming, sandbox.RollingBack},
		sandbox.State(what)) {
		e.Labels = s.Metadata
	}
	if s.Name != "" {
		e.Detail["name"] = s.Name
	}
	if e2b != "" {
		e.E2BType = e2bPrefix + e2b
	}
	return e
}

// addMoveEvent records that s goes to a state. was is its row before its marks changed.
func addMoveEvent(ctx context.Context, tx *store.Tx, s sandbox.Sandbox, on sandbox.Event, to sandbox.State, was sandbox.Sandbox) error {
	reason, e2b := string(s.Cause()), ""
	if s.State == to {
		if to == sandbox.Paused && was.Idle() && !s.Idle() {
			e2b = "paused"
		}
		return eventdb.Add(ctx, tx, sandboxEvent(s, "updated", e2b, cmp.Or(s.Reason, string(on))))
	}
	switch {
	case on == sandbox.OnRescheduled:
		reason = "rescheduled"
	case on == sandbox.OnStarted:
		e2b = "created"
	case to == sandbox.Terminating && s.State != sandbox.Allocating && s.State != sandbox.Starting:
		e2b = "killed"
	case on == sandbox.OnResumed && !was.Idle(): // E2B's API shows an idle sandbox as running
		e2b = "resumed"
	case to == sandbox.Paused && !s.Idle() && (s.State != sandbox.Resuming || was.Idle()):
		e2b = "paused"
	}
	e := sandboxEvent(s, string(to), e2b, cmp.Or(s.Reason, reason))
	e.From = string(s.State)
	if e.Reason != reason {
		e.Detail["cause"] = reason
	}
	if !s.RunningSince.IsZero() && (to == sandbox.Paused || to == sandbox.Terminating) {
		e.Detail["running_since"] = s.RunningSince.UTC().Format(time.RFC3339Nano)
		e.Detail["running_ms"] = strconv.FormatInt(max(0, tx.Now.Sub(s.RunningSince).Milliseconds()), 10)
		e.Detail["milli_cpu"] = strconv.FormatInt(s.Resources.MilliCPU, 10)
		e.Detail["mem_bytes"] = strconv.FormatInt(s.Resources.MemBytes, 10)
	}
	return eventdb.Add(ctx, tx, e)
}

// updateWithEvent updates a sandbox's row, and records the event e for its users.
func updateWithEvent(
	ctx context.Context, tx *store.Tx, s sandbox.Sandbox, e eventdb.Event, set string, args ...any,
) (sandbox.Sandbox, error) {
	s, err := updateSandbox(ctx, tx, s, set, args...)
	if err != nil {
		return s, err
	}
	return s, eventdb.Add(ctx, tx, e)
}

func updatedEvent(s sandbox.Sandbox, reason string) eventdb.Event {
	return sandboxEvent(s, "updated", "updated", reason)
}

func addSnapshotEvent(ctx context.Context, tx *store.Tx, n sandbox.Snapshot) error {
	s, err := GetSandbox(ctx, tx, n.SandboxID)
	if err != nil {
		return ignore.Error(err, fault.SandboxNotFound)
	}
	e := sandboxEvent(s, "snapshotted", "checkpointed", reasonRequest)
	e.Detail["snapshot_id"] = string(n.ID)
	return eventdb.Add(ctx, tx, e)
}

func addHostEvent(ctx context.Context, tx *store.Tx, id host.ID, what, reason string) error {
	return eventdb.Add(ctx, tx, eventdb.Event{Owner: eventdb.NoOwner, Type: "host." + what, Subject: string(id), Reason: reason})
}

// readinessOf returns the value of the column readiness, which contains what a host's events last said.
func readinessOf(s host.Status) string {
	if s.Ready {
		return "ready"
	}
	return "not_ready"
}

// announceReadiness writes an event if s changes a host's readiness.
func announceReadiness(ctx context.Context, tx *store.Tx, id host.ID, s host.Status) error {
	now := readinessOf(s)
	if n, err := tx.Exec(ctx, `UPDATE host SET readiness = ? WHERE id = ? AND readiness <> ?`, now, []byte(id), now); n == 0 {
		return err
	}
	return addHostEvent(ctx, tx, id, now, cmp.Or(s.Reason, "heartbeat"))
}

// AnnounceSilentHosts writes one event for each host whose heartbeats stopped before a time.
func AnnounceSilentHosts(ctx context.Context, tx *store.Tx, before time.Time) error {
	const silent = `heard_us < ? AND readiness <> 'unknown'`
	ids, err := store.Collect(ctx, tx, store.ScanValue[[]byte], `SELECT id FROM host WHERE `+silent+` ORDER BY id`, before.UnixMicro())
	for i := 0; err == nil && i < len(ids); i++ {
		var n int64
		n, err = tx.Exec(ctx, `UPDATE host`+tx.ByKey("host")+` SET readiness = 'unknown'
			WHERE id = ? AND `+silent, ids[i], before.UnixMicro())
		if n > 0 {
			err = addHostEvent(ctx, tx, host.ID(ids[i]), "unknown", "missed heartbeats")
		}
	}
	return err
}

func addSettingsEvent(ctx context.Context, tx *store.Tx, was, now host.Record) error {
	drain := now.Settings.Drain
	var what string
	switch {
	case !drain.RequestedAt.IsZero() && was.Settings.Drain.RequestedAt.IsZero():
		what = "draining"
	case now.Cordoned == was.Cordoned:
		return nil
	case now.Cordoned:
		what = "cordoned"
	default:
		what = "uncordoned"
	}
	return addHostEvent(ctx, tx, now.ID, what, cmp.Or(string(drain.Cause), reasonRequest))
}
