package sandboxdb

import (
	"context"
	"encoding/json"
	"maps"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
)

// PutHost stores a host's registration. The host is not ready until its next heartbeat, because any stored
// status came from a previous process. Registering again preserves the operator's settings: cordon, labels,
// quota and drain.
func PutHost(ctx context.Context, tx *store.Tx, r host.Registration) error {
	registration, err := json.Marshal(r)
	if err != nil {
		return err
	}
	status, err := json.Marshal(host.Status{Reason: host.ReasonUnreported})
	if err != nil {
		return err
	}
	now := tx.Now.UnixMicro()
	n, err := tx.Exec(ctx, `UPDATE host SET readiness = '', ip = ?, registration = ?, status = ?, revision = ?, registered_us = ?, heard_us = ? WHERE id = ?`, []byte(r.IP), registration, status, r.Revision, now, now, []byte(r.ID))
	if err == nil && n == 0 {
		err = tx.Insert(ctx, fault.New(fault.VersionConflict, "host %s", r.ID),
			`INSERT INTO host (id, ip, registration, status, revision, registered_us, cordoned, heard_us, created_us) VALUES (?, ?, ?, ?, ?, ?, 0, ?, ?)`,
			[]byte(r.ID), []byte(r.IP), registration, status, r.Revision, now, now, now)
	}
	if err != nil {
		return err
	}
	return addHostEvent(ctx, tx, r.ID, "registered", reasonRequest)
}

// RecordHeartbeat stores a host's status. A report with an older revision than the stored one arrived out
// of order, and updates only the heartbeat time. It returns fault.HostUnknown for an unregistered host.
func RecordHeartbeat(ctx context.Context, tx *store.Tx, id host.ID, s host.Status) error {
	s.Usage.LocalMetricAt = tx.Now
	status, err := json.Marshal(s)
	if err != nil {
		return err
	}
	const update = `UPDATE host SET status = ?, revision = ?, heard_us = ? WHERE id = ? AND revision <= ?`
	args := []any{status, s.Usage.Revision, tx.Now.UnixMicro(), []byte(id), s.Usage.Revision}
	n, err := tx.Exec(ctx, update+` AND readiness = ?`, append(args, readinessOf(s))...) // the usual case takes one statement
	if err != nil || n > 0 {
		return err
	}
	if n, err = tx.Exec(ctx, update, args...); err != nil {
		return err
	}
	if n > 0 {
		return announceReadiness(ctx, tx, id, s)
	}
	n, err = tx.Exec(ctx, `UPDATE host SET heard_us = ? WHERE id = ?`, tx.Now.UnixMicro(), []byte(id))
	return requireHost(id, n, err)
}

// requireHost returns fault.HostUnknown if a statement matched no row.
func requireHost(id host.ID, n int64, err error) error {
	if err == nil && n == 0 {
		err = fault.New(fault.HostUnknown, "host %.128q", id)
	}
	return err
}

const hostColumns = `registration, status, cordoned, heard_us, registered_us, wish, wish_version`

// scanHost reads a host. The operator's labels override the host's own, and the last reported allocatable
// resources override the registered ones.
func scanHost(r store.Scanner) (f host.Record, err error) {
	var registration, status, settings []byte
	var cordoned, heartbeat, registered int64
	if err := r.Scan(&registration, &status, &cordoned, &heartbeat, &registered, &settings, &f.Settings.Version); err != nil {
		return f, err
	}
	f.Cordoned, f.HeartbeatAt = cordoned == 1, time.UnixMicro(heartbeat)
	if registered > 0 {
		f.RegisteredAt = time.UnixMicro(registered)
	}
	for _, part := range []struct {
		b  []byte
		to any
	}{{registration, &f.Registration}, {status, &f.Status}, {settings, &f.Settings}} {
		if part.b == nil {
			continue
		}
		if err := json.Unmarshal(part.b, part.to); err != nil {
			return f, err
		}
	}
	if len(f.Settings.Labels) > 0 {
		own := f.Labels
		f.Labels = make(map[string]string, len(own)+len(f.Settings.Labels))
		maps.Copy(f.Labels, own)
		maps.Copy(f.Labels, f.Settings.Labels)
	}
	if f.CurrentAllocatable != nil {
		f.Allocatable = *f.CurrentAllocatable
	}
	return f, nil
}

// GetHost returns a host's record, or fault.HostUnknown.
func GetHost(ctx context.Context, tx *store.Tx, id host.ID) (host.Record, error) {
	f, ok, err := store.First(ctx, tx, scanHost, `SELECT `+hostColumns+` FROM host WHERE id = ?`, []byte(id))
	if err == nil && !ok {
		err = fault.New(fault.HostUnknown, "host %.128q", id)
	}
	f.Usage.MetadataAt = tx.Now
	return f, err
}

// GetHosts returns those of the hosts that exist.
func GetHosts(ctx context.Context, tx *store.Tx, ids []host.ID) (map[host.ID]host.Record, error) {
	keys := make([]any, len(ids))
	for i, id := range ids {
		keys[i] = []byte(id)
	}
	in, args := store.In(keys)
	list, err := store.Collect(ctx, tx, scanHost, `SELECT `+hostColumns+` FROM host`+tx.ByKey()+` WHERE id`+in, args...)
	found := make(map[host.ID]host.Record, len(list))
	for _, f := range list {
		f.Usage.MetadataAt = tx.Now
		found[f.ID] = f
	}
	return found, err
}

// LockHost reports whether a host is registered, and locks its row until the transaction ends.
func LockHost(ctx context.Context, tx *store.Tx, id host.ID) (bool, error) {
	n, err := tx.Exec(ctx, `UPDATE host SET id = id WHERE id = ?`, []byte(id))
	return n > 0, err
}

// ListHosts returns all hosts, ordered by ID.
func ListHosts(ctx context.Context, tx *store.Tx) ([]host.Record, error) {
	list, err := store.Collect(ctx, tx, scanHost, `SELECT `+hostColumns+` FROM host ORDER BY id`)
	for i := range list {
		list[i].Usage.MetadataAt = tx.Now
	}
	return list, err
}

// PutHostSettings stores the cordon and the desired settings of f. It returns fault.VersionConflict if they
// have changed since f was read.
func PutHostSettings(ctx context.Context, tx *store.Tx, f host.Record) error {
	settings, err := json.Marshal(f.Settings)
	if err != nil {
		return err
	}
	was, _, err := store.First(ctx, tx, scanHost, `SELECT `+hostColumns+` FROM host WHERE id = ?`, []byte(f.ID))
	if err != nil {
		return err
	}
	cordoned := 0
	if f.Cordoned {
		cordoned = 1
	}
	n, err := tx.Exec(ctx, `UPDATE host SET wish = ?, cordoned = ?, wish_version = wish_version + 1 WHERE id = ? AND wish_version = ?`, settings, cordoned, []byte(f.ID), f.Settings.Version)
	if err == nil && n == 0 {
		err = fault.New(fault.VersionConflict, "host %.128q", f.ID)
	}
	if err != nil {
		return err
	}
	return addSettingsEvent(ctx, tx, was, f)
}

// CountOnHost counts the sandboxes assigned to a host that have not terminated.
func CountOnHost(ctx context.Context, tx *store.Tx, id host.ID) (int, error) {
	n, _, err := store.First(ctx, tx, store.ScanValue[int], `SELECT COUNT(*) FROM sandbox WHERE host_id = ? AND state <> ?`, []byte(id), string(sandbox.Terminated))
	return n, err
}

// DeleteHost deletes a host's row, or returns fault.HostUnknown.
func DeleteHost(ctx context.Context, tx *store.Tx, id host.ID) error {
	n, err := tx.Exec(ctx, `DELETE FROM host WHERE id = ?`, []byte(id))
	if n > 0 {
		err = addHostEvent(ctx, tx, id, "removed", reasonRequest)
	}
	return requireHost(id, n, err)
}

// LastHeartbeat returns when a host last registered or reported.
func LastHeartbeat(ctx context.Context, tx *store.Tx, id host.ID) (at time.Time, registered bool, _ error) {
	us, registered, err := store.First(ctx, tx, store.ScanValue[int64], `SELECT heard_us FROM host WHERE id = ?`, []byte(id))
	return time.UnixMicro(us), registered, err
}

// KnowsHost reports whether a host is registered, or was removed and has left rows behind.
func KnowsHost(ctx context.Context, tx *store.Tx, id host.ID) (bool, error) {
	for _, from := range []string{"host WHERE id", "sandbox WHERE host_id", "volume WHERE host_id", "durable_spare WHERE host_id"} {
		if found, err := tx.Row(ctx, `SELECT 1 FROM `+from+` = ? LIMIT 1`, []any{[]byte(id)}, new(int)); found || err != nil {
			return found, err
		}
	}
	return false, nil
}

// BusyHosts returns the hosts with a sandbox that runs, or is about to.
func BusyHosts(ctx context.Context, tx *store.Tx) (map[host.ID]bool, error) {
	in, args := store.In([]any{string(sandbox.Allocating), string(sandbox.Starting), string(sandbox.Running), string(sandbox.Pausing), string(sandbox.Resuming), string(sandbox.RollingBack)})
	ids, err := store.Collect(ctx, tx, store.ScanValue[[]byte], `SELECT DISTINCT host_id FROM sandbox WHERE state`+in, args...)
	busy := make(map[host.ID]bool, len(ids))
	for _, id := range ids {
		busy[host.ID(id)] = true
	}
	return busy, err
}
