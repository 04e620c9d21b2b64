package volumes

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/tenantdb"
)

// Version is what a read-only mount refers to.
type Version struct {
	Volume sandbox.Volume
	Name   string // of the stored copy; empty: the volume's latest state must be uploaded first
	// Merging says that a merge holds the volume. Name is then the last version that was stored, if any.
	Merging bool
}

// LabelMerge marks the sandbox of a merge into a recording.
const LabelMerge = "paddock.merge"

// MergeLock names the lock with which the merges into a volume, and the uploads of its versions, take turns.
func MergeLock(tenant, name string) string {
	return fmt.Sprintf("paddock_merge_%.16x", sha256.Sum256([]byte(tenant+"/"+name)))
}

// IsMerging reports whether the sandbox of a merge holds v.
func IsMerging(ctx context.Context, tx *store.Tx, v sandbox.Volume) (bool, error) {
	if v.Holder == "" {
		return false, nil
	}
	holder, err := sandboxdb.GetSandbox(ctx, tx, v.Holder)
	return holder.Metadata[LabelMerge] != "", err
}

// ErrChanged is the cause of a create's failure if a writer had the volume between the upload of its version and the create.
var ErrChanged = errors.New("its latest state is not stored")

// Resolve returns the version for a read-only mount, or why a new sandbox cannot have it.
func Resolve(ctx context.Context, tx *store.Tx, tenant string, m client.NamedVolumeMount) (Version, error) {
	if err := sandbox.CheckVolumeName(m.Name); err != nil {
		return Version{}, err
	}
	v, c, err := mountable(ctx, tx, tenant, m.Name)
	held := errors.Is(err, fault.VolumeInUse)
	switch {
	case err != nil && !held && (m.Version == "" || !errors.Is(err, fault.VolumeLost)):
		return Version{}, err
	case m.Version != "":
		return resolveNamed(ctx, tx, Version{Volume: v, Name: m.Version}, c)
	case c.Durable() || c.Current && v.HostID == "":
		return Version{Volume: v, Name: c.Manifest}, nil
	case held:
		if merging, err := IsMerging(ctx, tx, v); merging || err != nil {
			return Version{Volume: v, Name: c.Manifest, Merging: true}, err
		}
		remedy := "delete that sandbox or pause it with --durable, so that the volume stops changing"
		if c.Manifest != "" {
			remedy += "; or mount the earlier version " + v.Name + "@" + c.Manifest
		}
		return Version{}, heldError(v, remedy)
	case !v.Placed():
		return Version{}, &fault.Error{
			Code: fault.StateConflict, Message: "volume " + v.Name + " has no data to mount read-only",
			Remedy: "fill it first, in a sandbox that mounts it for writing",
		}
	}
	return Version{Volume: v}, nil
}

// resolveNamed checks that a version belongs to its volume, whose copy is c.
func resolveNamed(ctx context.Context, tx *store.Tx, v Version, c sandbox.Copy) (Version, error) {
	if err := sandbox.CheckVolumeVersion(v.Name); err != nil {
		return v, err
	}
	m, err := durabledb.GetManifest(ctx, tx, v.Name)
	if err == nil && v.Name != c.Manifest && (!v.Volume.Placed() || m.Object != string(v.Volume.ID) || !isKept(m)) {
		err = v.errGone()
	}
	return v, err
}

func isKept(m durabledb.Manifest) bool {
	return m.Status == durabledb.Published || m.Status == durabledb.Replaced
}

func (v Version) errGone() error {
	return &fault.Error{
		Code: fault.VolumeNotFound, Message: "volume " + v.Volume.Name + " has no version " + v.Name,
		Remedy: "leave the version out to mount the latest state; an earlier one expires when nothing mounts it",
	}
}

// Pin keeps the version and its volume from being deleted during the transaction that stores a reader.
func (v Version) Pin(ctx context.Context, tx *store.Tx) error {
	if v.Name == "" {
		return &fault.Error{
			Code: fault.VolumeInUse, Message: "volume " + v.Volume.Name + " was mounted for writing during the create", Cause: ErrChanged, Remedy: "retry",
		}
	}
	if err := durabledb.Lock(ctx, tx, v.Volume.Object()); err != nil {
		return err
	}
	now, err := sandboxdb.GetVolume(ctx, tx, v.Volume.Tenant, v.Volume.Name)
	if err != nil {
		return err
	}
	m, err := durabledb.LockManifest(ctx, tx, v.Name)
	if err == nil && (now.ID != v.Volume.ID || now.State == sandbox.VolumeDeleting || !isKept(m)) {
		return v.errGone()
	}
	if err != nil || m.Status == durabledb.Published {
		return err
	}
	if read, err := sandboxdb.IsRead(ctx, tx, v.Name); read || err != nil {
		return err
	}
	return tenantdb.CheckStorage(ctx, tx, v.Volume.Tenant) // The version counts again.
}

// checkUnread returns fault.VolumeInUse if a volume has a reader, and otherwise the hosts of its former readers.
func checkUnread(ctx context.Context, tx *store.Tx, v sandbox.Volume) ([]host.ID, error) {
	if !v.Placed() {
		return nil, nil
	}
	if err := durabledb.Lock(ctx, tx, v.Object()); err != nil {
		return nil, err
	}
	switch reader, err := sandboxdb.AnyReader(ctx, tx, v.ID); {
	case err != nil:
		return nil, err
	case reader != "":
		return nil, &fault.Error{
			Code: fault.VolumeInUse, Message: "volume " + v.Name + " is mounted read-only by " + reader,
			Remedy: "delete the sandboxes and snapshots that mount it, and retry",
		}
	}
	return sandboxdb.ReaderHosts(ctx, tx, v.ID)
}

// evictTimeout limits how long a silent host of a former reader delays a delete.
const evictTimeout = 5 * time.Second

// evict removes the cached versions of a deleted volume from hosts other than its own.
func (svc *Service) evict(ctx context.Context, v sandbox.Volume, hosts []host.ID) {
	ctx, cancel := context.WithTimeout(ctx, evictTimeout)
	defer cancel()
	hostconn.Each(hosts, hostconn.MaxParallelCalls, func(_ int, id host.ID) {
		if id != v.HostID {
			_ = svc.removeFromHost(ctx, sandbox.Volume{ID: v.ID, HostID: id}) // Otherwise they expire.
		}
	})
}
