package sandboxdb

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/fsm"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
)

// The data of an abandoned placement has a row of its own until its host has removed it. The row's
// name starts with DiscardedPrefix, and so sorts before every valid name.
const (
	DiscardedPrefix = "."
	afterDiscarded  = "/"
)

// selectVolumes derives the holder from the state of the volume's last sandbox. Every confirmed
// termination therefore frees the volume, and nothing else can.
const selectVolumes = `SELECT v.tenant, v.name, v.id, v.host_id, v.size_bytes, v.state, v.version, COALESCE(s.id, ''), v.created_us
	FROM volume v LEFT JOIN sandbox s ON s.id = v.sandbox_id AND s.state <> '` + string(sandbox.Terminated) + `'`

func scanVolume(r store.Scanner) (v sandbox.Volume, err error) {
	var created int64
	err = r.Scan(&v.Tenant, &v.Name, &v.ID, &v.HostID, &v.Bytes, &v.State, &v.Version, &v.Holder, &created)
	v.CreatedAt = time.UnixMicro(created)
	return v, err
}

// AddVolume stores a new volume in its initial state. If the name is taken, it returns
// store.ErrLostRace, so the caller looks the name up first.
func AddVolume(ctx context.Context, tx *store.Tx, v sandbox.Volume) (sandbox.Volume, error) {
	v.State = sandbox.VolumeMachine.Initial()
	v.Version = 1
	v.Holder = ""
	v.CreatedAt = tx.Now
	return v, countingVolume(ctx, tx, v, func() error {
		return tx.Insert(ctx, store.ErrLostRace,
			`INSERT INTO volume (tenant, name, id, host_id, size_bytes, state, version, sandbox_id, created_us)
				VALUES (?, ?, ?, ?, ?, ?, ?, '', ?)`,
			[]byte(v.Tenant), []byte(v.Name), string(v.ID), []byte(v.HostID), v.Bytes, string(v.State), v.Version, v.CreatedAt.UnixMicro())
	})
}

// GetVolume returns a tenant's volume, or fault.VolumeNotFound.
func GetVolume(ctx context.Context, tx *store.Tx, tenant, name string) (sandbox.Volume, error) {
	v, ok, err := store.First(ctx, tx, scanVolume, selectVolumes+` WHERE v.tenant = ? AND v.name = ?`, []byte(tenant), []byte(name))
	if err == nil && (!ok || !visible(ctx, tenant)) {
		return sandbox.Volume{}, fault.New(fault.VolumeNotFound, "volume %.128q", name)
	}
	return v, err
}

// VolumeFilter narrows ListVolumes. Zero fields are ignored.
type VolumeFilter struct {
	Owners Owners
	State  sandbox.VolumeState
	HostID host.ID
	ID     sandbox.VolumeID
	Holder sandbox.ID
	Named  bool // leave out the rows of abandoned placements
	// AfterTenant and AfterName are the last volume of the previous page.
	AfterTenant, AfterName string
	Limit                  int // 0: all
}

// ListVolumes returns volumes ordered by tenant and name.
func ListVolumes(ctx context.Context, tx *store.Tx, f VolumeFilter) ([]sandbox.Volume, error) {
	w := f.Owners.where(ctx, "v.tenant")
	w.AndIf(f.State != "", "v.state = ?", string(f.State))
	w.AndIf(f.HostID != "", "v.host_id = ?", []byte(f.HostID))
	w.AndIf(f.ID != "", "v.id = ?", string(f.ID))
	w.AndIf(f.Holder != "", "v.sandbox_id = ?", string(f.Holder))
	w.AndIf(f.Named, "v.name > ?", []byte(afterDiscarded))
	w.AndIf(f.AfterName != "", "v.tenant >= ? AND (v.tenant > ? OR v.name > ?)",
		[]byte(f.AfterTenant), []byte(f.AfterTenant), []byte(f.AfterName))
	return store.Collect(ctx, tx, scanVolume, selectVolumes+w.SQL()+` ORDER BY v.tenant, v.name LIMIT ?`,
		append(w.Args, cmp.Or(f.Limit, 1<<31-1))...)
}

// sameVolume matches a row that has not changed since it was read. The creation time distinguishes it from
// a later volume with the same name and version.
const sameVolume = ` WHERE tenant = ? AND name = ? AND version = ? AND created_us = ?`

// MoveVolume changes a volume's state, as nothing else does but a recovery. It also writes the ID and the
// host, and deletes the row in the final state. A row that has changed is fault.VersionConflict.
func MoveVolume(ctx context.Context, tx *store.Tx, v sandbox.Volume, on sandbox.VolumeEvent) (sandbox.Volume, error) {
	to, err := sandbox.VolumeMachine.Step(v.State, on, fsm.None{})
	if err != nil {
		return v, fmt.Errorf("volume %s: %w", v.Name, err)
	}
	if sandbox.VolumeMachine.Final(to) {
		err = writeVolume(ctx, tx, v, `DELETE FROM volume`)
	} else {
		err = writeVolume(ctx, tx, v, `UPDATE volume`+tx.ByKey("volume")+` SET version = version + 1, state = ?, id = ?, host_id = ?`,
			string(to), string(v.ID), []byte(v.HostID))
	}
	if err != nil {
		return v, err
	}
	tx.LogTransition("volume", v.Name, string(on), string(v.State), string(to))
	v.State = to
	v.Version++
	return v, nil
}

// HoldVolume makes a sandbox the holder of v. A row that has changed is fault.VersionConflict.
func HoldVolume(ctx context.Context, tx *store.Tx, v sandbox.Volume, holder sandbox.ID) error {
	return writeVolume(ctx, tx, v, `UPDATE volume`+tx.ByKey("volume")+` SET version = version + 1, sandbox_id = ?`, string(holder))
}

func writeVolume(ctx context.Context, tx *store.Tx, v sandbox.Volume, statement string, args ...any) error {
	err := countingVolume(ctx, tx, v, func() error {
		return tx.ExecVersioned(ctx, statement+sameVolume,
			append(args, []byte(v.Tenant), []byte(v.Name), v.Version, v.CreatedAt.UnixMicro())...)
	})
	if err != nil {
		return fmt.Errorf("volume %s: %w", v.Name, err)
	}
	return nil
}
