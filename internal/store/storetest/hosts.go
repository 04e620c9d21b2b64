package storetest

import (
	"context"
	"errors"
	"maps"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// newestReportWins delivers heartbeats out of order.
func newestReportWins(t *testing.T, fresh Fresh) {
	s := open(t, fresh(t))
	report := func(revision int64) host.Status {
		return host.Status{Ready: true, Sandboxes: int(revision), Usage: host.Usage{Revision: revision}}
	}
	getHost := func() (f host.Record) {
		view(t, s, func(ctx context.Context, tx *store.Tx) (err error) {
			f, err = sandboxdb.GetHost(ctx, tx, "h1")
			return err
		})
		return f
	}
	put := func(revision int64) {
		update(t, s, func(ctx context.Context, tx *store.Tx) error {
			return sandboxdb.PutHost(ctx, tx, host.Registration{ID: "h1", Revision: revision, Allocatable: host.Resources{Slots: 9}})
		})
	}
	heartbeat := func(st host.Status) {
		update(t, s, func(ctx context.Context, tx *store.Tx) error { return recordHeartbeat(ctx, tx, "h1", st) })
	}
	put(10)
	heartbeat(report(9)) // from the previous process
	if f := getHost(); f.Ready || f.Sandboxes != 0 || f.RegisteredAt.IsZero() {
		t.Errorf("a report from before the registration was stored: %+v", f)
	}
	heartbeat(report(12))
	before := getHost()
	heartbeat(report(11))
	switch f := getHost(); {
	case f.Sandboxes != 12 || f.Usage.Revision != 12:
		t.Errorf("an old report was stored: %+v", f.Status)
	case !f.HeartbeatAt.After(before.HeartbeatAt) || !f.Usage.LocalMetricAt.Equal(before.Usage.LocalMetricAt):
		t.Errorf("heartbeat at %s after %s, measured at %s after %s", f.HeartbeatAt, before.HeartbeatAt, f.Usage.LocalMetricAt, before.Usage.LocalMetricAt)
	case !f.Usage.MetadataAt.After(before.Usage.MetadataAt) || !f.RegisteredAt.Equal(before.RegisteredAt):
		t.Errorf("read at %s after %s, registered at %s", f.Usage.MetadataAt, before.Usage.MetadataAt, f.RegisteredAt)
	}
	again := report(12)
	again.CurrentAllocatable = &host.Resources{Slots: 4}
	heartbeat(again)
	if f := getHost(); f.Allocatable.Slots != 4 {
		t.Errorf("Allocatable = %+v, want 4 slots", f.Allocatable)
	}
	// A host that lost its revision counter starts from zero.
	put(0)
	heartbeat(report(0))
	if f := getHost(); !f.Ready || f.Allocatable.Slots != 9 {
		t.Errorf("after a revision reset: %+v", f)
	}
}

// hostSettingsPersist checks that the operator's settings survive registration and heartbeats, and that
// concurrent changes conflict.
func hostSettingsPersist(t *testing.T, fresh Fresh) {
	s := open(t, fresh(t))
	own := host.Registration{ID: "h1", Labels: map[string]string{"rack": "1", "gpu": "no"}}
	two := int64(2)
	var read host.Record
	update(t, s, func(ctx context.Context, tx *store.Tx) (err error) {
		if err = sandboxdb.PutHost(ctx, tx, own); err == nil {
			read, err = sandboxdb.GetHost(ctx, tx, "h1")
		}
		return err
	})
	settings := host.Settings{
		Labels: map[string]string{"gpu": "a100"}, Quota: host.Quota{Revision: 3, Slots: &two},
		Drain: host.Drain{RequestedAt: time.UnixMicro(7).UTC(), Deadline: time.UnixMicro(9).UTC(), Force: true}, Version: read.Settings.Version,
	}
	changed := read
	changed.Cordoned, changed.Settings = true, settings
	update(t, s, func(ctx context.Context, tx *store.Tx) error { return sandboxdb.PutHostSettings(ctx, tx, changed) })
	if err := tryUpdate(t, s, func(ctx context.Context, tx *store.Tx) error { return sandboxdb.PutHostSettings(ctx, tx, read) }); !errors.Is(err, fault.VersionConflict) {
		t.Errorf("write of stale settings: got %v", err)
	}
	update(t, s, func(ctx context.Context, tx *store.Tx) error {
		return errors.Join(sandboxdb.PutHost(ctx, tx, own), recordHeartbeat(ctx, tx, "h1", host.Status{Ready: true}))
	})
	view(t, s, func(ctx context.Context, tx *store.Tx) error {
		all, err := sandboxdb.ListHosts(ctx, tx)
		if err != nil || len(all) != 1 {
			t.Fatalf("hosts %v, %v", all, err)
		}
		settings.Version++
		wantEqual(t, settings, all[0].Settings)
		if !all[0].Cordoned || !maps.Equal(all[0].Labels, map[string]string{"rack": "1", "gpu": "a100"}) {
			t.Errorf("cordoned %v, labels %v", all[0].Cordoned, all[0].Labels)
		}
		return err
	})
}

func sandboxesOfAHostAreCounted(t *testing.T, fresh Fresh) {
	s := open(t, fresh(t))
	update(t, s, func(ctx context.Context, tx *store.Tx) error {
		for i := range 4 {
			row, err := sandboxes.add(ctx, tx, i)
			if err != nil {
				return err
			}
			state, at := "running", "h1"
			switch i {
			case 1:
				state = "terminated"
			case 2:
				at = "h2"
			}
			if _, err := tx.Exec(ctx, `UPDATE sandbox SET state = ?, host_id = ? WHERE id = ?`, state, []byte(at), string(row.ID)); err != nil {
				return err
			}
		}
		return nil
	})
	view(t, s, func(ctx context.Context, tx *store.Tx) error {
		for id, want := range map[host.ID]int{"h1": 2, "h2": 1, "h3": 0} {
			if n, err := sandboxdb.CountOnHost(ctx, tx, id); err != nil || n != want {
				t.Errorf("%s: %d, %v; want %d", id, n, err, want)
			}
		}
		return nil
	})
}

func recordHeartbeat(ctx context.Context, tx *store.Tx, id host.ID, s host.Status) error {
	h, err := sandboxdb.LockReporter(ctx, tx, id)
	if err == nil {
		_, err = sandboxdb.RecordHeartbeat(ctx, tx, h, s, false)
	}
	return err
}
