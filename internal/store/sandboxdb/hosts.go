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
	n, err := tx.Exec(ctx,
		`UPDATE host SET readiness = '', artifacts_digest = '', ip = ?, registration = ?, status = ?, revision = ?,
		registered_us = ?, heard_us = ? WHERE id = ?`,
		[]byte(r.IP), registration, status, r.Revision, now, now, []byte(r.ID))
	if err == nil && n == 0 {
		err = tx.Insert(ctx, fault.New(fault.VersionConflict, "host %s", r.ID),
			`INSERT INTO host (id, ip, registration, status, revision, registered_us, cordoned, heard_us, created_us)
				VALUES (?, ?, ?, ?, ?, ?, 0, ?, ?)`,
			[]byte(r.ID), []byte(r.IP), registration, status, r.Revision, now, now, now)
	}
	if err != nil {
		return err
	}
	return addHostEvent(ctx, tx, r.ID, "registered", reasonRequest)
}

// requireHost returns fault.HostUnknown if a statement matched no row.
func requireHost(id host.ID, n int64, err error) error {
	if err == nil && n == 0 {
		err = noHost(id)
	}
	return err
}

func noHost(id host.ID) error { return fault.New(fault.HostUnknown, "host %.128q", id) }

const hostColumns = `registration, status, cordoned, heard_us, registered_us, wish, wish_version, artifacts_digest`

// hostRow is a host whose artifacts are still to be read if it has their digest.
type hostRow struct {
	host.Record
	digest string
}

// readHosts returns the hosts that the end of a query selects.
func readHosts(ctx context.Context, tx *store.Tx, selection string, args ...any) ([]host.Record, error) {
	rows, err := store.Collect(ctx, tx, scanHost, `SELECT `+hostColumns+` FROM host`+selection, args...)
	if err != nil {
		return nil, err
	}
	list := make([]host.Record, len(rows))
	for i, f := range rows {
		f.Usage.MetadataAt = tx.Now
		if f.digest != "" {
			if f.Artifacts, err = ArtifactsOf(ctx, tx, f.ID, f.digest); err != nil {
				return nil, err
			}
		}
		list[i] = f.Record
	}
	return list, nil
}

// scanHost reads a host. The operator's labels override the host's own, and the last reported allocatable
// resources override the registered ones.
func scanHost(r store.Scanner) (f hostRow, err error) {
	var registration, status, settings []byte
	var cordoned, heartbeat, registered int64
	if err := r.Scan(&registration, &status, &cordoned, &heartbeat, &registered, &settings, &f.Settings.Version, &f.digest); err != nil {
		return f, err
	}
	f.Cordoned = cordoned == 1
	f.HeartbeatAt = time.UnixMicro(heartbeat)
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
	f, found, err := store.Prefetch(tx, "host", id, func(ids []host.ID) (map[host.ID]host.Record, error) { return GetHosts(ctx, tx, ids) })
	if err == nil && !found {
		err = noHost(id)
	}
	return f, err
}

// GetHosts returns those of the hosts that exist.
func GetHosts(ctx context.Context, tx *store.Tx, ids []host.ID) (map[host.ID]host.Record, error) {
	in, args := store.In(store.Bytes(ids))
	list, err := readHosts(ctx, tx, tx.ByKey("host")+` WHERE id`+in, args...)
	found := make(map[host.ID]host.Record, len(list))
	for _, f := range list {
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
	return readHosts(ctx, tx, ` ORDER BY id`)
}

// ListHostsWithSettings returns the hosts whose settings were ever changed, for example by a drain.
func ListHostsWithSettings(ctx context.Context, tx *store.Tx) ([]host.Record, error) {
	return readHosts(ctx, tx, ` WHERE wish IS NOT NULL ORDER BY id`)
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
	n, err := tx.Exec(ctx, `UPDATE host SET wish = ?, cordoned = ?, wish_version = wish_version + 1 WHERE id = ? AND wish_version = ?`,
		settings, cordoned, []byte(f.ID), f.Settings.Version)
	if err == nil && n == 0 {
		err = fault.New(fault.VersionConflict, "host %.128q", f.ID)
	}
	if err != nil {
		return err
	}
	return addSettingsEvent(ctx, tx, was.Record, f)
}

// CountOnHost counts the sandboxes assigned to a host that have not terminated.
func CountOnHost(ctx context.Context, tx *store.Tx, id host.ID) (int, error) {
	n, _, err := store.First(ctx, tx, store.ScanValue[int],
		`SELECT COUNT(*) FROM sandbox`+tx.ByIndex("sandbox_host_state")+` WHERE host_id = ? AND state IN `+liveStates, []byte(id))
	return n, err
}

// DeleteHost deletes a host's row, or returns fault.HostUnknown.
func DeleteHost(ctx context.Context, tx *store.Tx, id host.ID) error {
	n, err := tx.Exec(ctx, `DELETE FROM host WHERE id = ?`, []byte(id))
	if n > 0 {
		if _, err = tx.Exec(ctx, `DELETE FROM host_artifacts WHERE host_id = ?`, []byte(id)); err == nil {
			err = addHostEvent(ctx, tx, id, "removed", reasonRequest)
		}
	}
	return requireHost(id, n, err)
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
	in, args := store.In([]any{
		string(sandbox.Allocating), string(sandbox.Starting), string(sandbox.Running),
		string(sandbox.Pausing), string(sandbox.Resuming), string(sandbox.RollingBack),
	})
	ids, err := store.Collect(ctx, tx, store.ScanValue[[]byte], `SELECT id FROM host WHERE EXISTS (SELECT 1
		FROM sandbox`+tx.ByIndex("sandbox_host_state")+` WHERE host_id = host.id AND state`+in+` LIMIT 1)`, args...)
	busy := make(map[host.ID]bool, len(ids))
	for _, id := range ids {
		busy[host.ID(id)] = true
	}
	return busy, err
}
