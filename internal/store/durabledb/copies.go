// Package durabledb stores the records of durable state: each object's copy, the manifests in the
// object store, and the data that hosts have of objects that they do not hold.
//
// It does not check tenants. Callers first read the object itself with sandboxdb.
package durabledb

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

const copyColumns = `id, kind, tenant, name, manifest, writer, generation, host_generation, as_of_us, size_bytes, with_memory, artifact_id, needs, damage, error, failures, retry_us`

// The conditions for sandbox.Copy.Current, given the copy c, its writer s and its volume v.
const (
	sandboxCurrent = `c.generation = s.generation`
	volumeCurrent  = `c.writer = v.sandbox_id AND (c.generation = 0 OR ` + sandboxCurrent + `)`
)

const copiesFrom = ` FROM durable_copy c LEFT JOIN sandbox s ON s.id = c.writer LEFT JOIN volume v ON v.tenant = c.tenant AND v.name = c.name AND v.id = c.id`

var selectCopies = `SELECT c.` + strings.ReplaceAll(copyColumns, ", ", ", c.") + `,
	CASE WHEN c.manifest <> '' AND (c.kind = 'snapshot' OR c.kind = 'sandbox' AND ` + sandboxCurrent + ` OR ` + volumeCurrent + `) THEN 1 ELSE 0 END` + copiesFrom

const (
	maxText = 512 // the size of the columns damage and error
	maxIDs  = 500 // in one query
)

func scanCopy(r store.Scanner) (c sandbox.Copy, err error) {
	var asOf, retry int64
	err = r.Scan(&c.ID, &c.Kind, &c.Tenant, &c.Name, &c.Manifest, &c.Writer, &c.Generation, &c.HostGeneration, &asOf, &c.Bytes, &c.WithMemory, &c.ArtifactID, &c.Needs,
		&c.Damage, &c.Error, &c.Failures, &retry, &c.Current)
	c.AsOf, c.RetryAt = time.UnixMicro(asOf), time.UnixMicro(retry)
	return c, err
}

// Get returns the copy of an object, or the zero Copy.
func Get[ID ~string](ctx context.Context, tx *store.Tx, id ID) (sandbox.Copy, error) {
	if !tx.ReadOnly() { // it must see the transaction's own writes
		c, _, err := store.First(ctx, tx, scanCopy, selectCopies+` WHERE c.id = ?`, string(id))
		return c, err
	}
	c, _, err := store.Prefetch(tx, "copy", id, func(ids []ID) (map[ID]sandbox.Copy, error) {
		in, args := store.In(store.Strings(ids))
		return store.CollectByKey(ctx, tx, scanCopy, func(c sandbox.Copy) ID { return ID(c.ID) }, selectCopies+` WHERE c.id`+in, args...)
	})
	return c, err
}

// GetAll returns the copies that these objects have, by ID.
func GetAll(ctx context.Context, tx *store.Tx, ids []string) (map[string]sandbox.Copy, error) {
	copies := map[string]sandbox.Copy{}
	for part := range slices.Chunk(ids, maxIDs) {
		list, err := store.Collect(ctx, tx, scanCopy, selectCopies+` WHERE c.id IN (`+store.Placeholders(len(part))+`)`, store.Strings(part)...)
		if err != nil {
			return nil, err
		}
		for _, c := range list {
			copies[c.ID] = c
		}
	}
	return copies, nil
}

// StoredCopy is the part of a copy's row that is compared with the object store.
type StoredCopy struct{ ID, Manifest, Damage string }

// Stored returns every copy that has a manifest.
func Stored(ctx context.Context, tx *store.Tx) ([]StoredCopy, error) {
	return store.Collect(ctx, tx, func(r store.Scanner) (c StoredCopy, err error) {
		err = r.Scan(&c.ID, &c.Manifest, &c.Damage)
		return c, err
	}, `SELECT id, manifest, damage FROM durable_copy WHERE manifest <> ''`)
}

// Lock makes changes of an object's own row wait until tx ends.
func Lock(ctx context.Context, tx *store.Tx, o sandbox.Object) error {
	from, args := `sandbox WHERE id = ?`, []any{o.ID}
	switch o.Kind {
	case sandbox.KindSnapshot:
		from = `snapshot WHERE id = ?`
	case sandbox.KindVolume:
		from, args = `volume WHERE tenant = ? AND name = ?`, []any{[]byte(o.Tenant), []byte(o.Name)}
	}
	_, err := tx.Row(ctx, `SELECT 1 FROM `+from+tx.ForUpdate(), args, new(int))
	return err
}

// Put replaces the copy of an object that tx has locked. It counts in full until SetShare.
func Put(ctx context.Context, tx *store.Tx, c sandbox.Copy) error {
	if err := Delete(ctx, tx, c.ID); err != nil {
		return err
	}
	family, err := familyOf(ctx, tx, c)
	if err != nil {
		return err
	}
	countCopy(tx, c.Tenant, c.Bytes, 1)
	return tx.Insert(ctx, store.ErrLostRace, `INSERT INTO durable_copy (`+copyColumns+`, family, stored_us, recount) VALUES (`+store.Placeholders(13)+`, ?, ?, 0, 0, ?, ?, ?)`,
		c.ID, string(c.Kind), []byte(c.Tenant), []byte(c.Name), c.Manifest, string(c.Writer), int64(c.Generation), int64(c.HostGeneration), max(0, c.AsOf.UnixMicro()), c.Bytes,
		c.WithMemory, string(c.ArtifactID), store.NotNull(c.Needs), []byte{}, []byte{}, family, tx.Now.UnixMicro(), min(len(family), 1))
}

func countCopy(tx *store.Tx, tenant string, size, n int64) {
	tx.Count(store.Counter{Tenant: tenant, Name: sandboxdb.CounterCopies}, store.Amount{Objects: 1, DiskBytes: size}, n)
}

// Delete removes the copy of an object, if it has one, and marks its manifest as replaced.
func Delete(ctx context.Context, tx *store.Tx, id string) error {
	var tenant, manifest, artifact, family string
	var size, shared int64
	if found, err := tx.Row(ctx, `SELECT tenant, manifest, artifact_id, size_bytes, family, shared_bytes FROM durable_copy WHERE id = ?`+tx.ForUpdate(),
		[]any{id}, &tenant, &manifest, &artifact, &size, &family, &shared); !found {
		return err
	}
	if _, err := tx.Exec(ctx, `UPDATE durable_manifest`+tx.ByKey("durable_manifest")+` SET status = ?, changed_us = ?, object_id = ?, artifact_id = ?, size_bytes = ? WHERE name = ? AND status = ?`,
		string(Replaced), tx.Now.UnixMicro(), id, artifact, size, manifest, string(Published)); err != nil {
		return err
	}
	countCopy(tx, tenant, size-shared, -1)
	if _, err := tx.Exec(ctx, `DELETE FROM durable_copy WHERE id = ?`, id); err != nil || family == "" {
		return err
	}
	return bequeath(ctx, tx, tenant, family, manifest, size-shared)
}

// RecordFailure stores why an upload failed, and delays the next one in the background.
func RecordFailure(ctx context.Context, tx *store.Tx, id, reason string, delay time.Duration) error {
	_, err := tx.Exec(ctx, `UPDATE durable_copy SET error = ?, failures = failures + 1, retry_us = ? WHERE id = ?`, []byte(fault.Clip(reason, maxText)), tx.Now.Add(delay).UnixMicro(), id)
	return err
}

// CountProblems counts the copies whose latest upload failed, and those that are damaged.
func CountProblems(ctx context.Context, tx *store.Tx) (failed, damaged int64, err error) {
	_, err = tx.Row(ctx, `SELECT (SELECT COUNT(*) FROM durable_copy WHERE failures > 0), (SELECT COUNT(*) FROM durable_copy WHERE damage > x'')`, nil, &failed, &damaged)
	return failed, damaged, err
}

// SetDamage stores why c is unusable, or "", unless a newer copy has replaced it.
func SetDamage(ctx context.Context, tx *store.Tx, c sandbox.Copy, damage string) error {
	_, err := tx.Exec(ctx, `UPDATE durable_copy SET damage = ? WHERE id = ? AND manifest = ?`, []byte(fault.Clip(damage, maxText)), c.ID, c.Manifest)
	return err
}

// Stamp sets the writer and the generation for which a copy is current.
func Stamp(ctx context.Context, tx *store.Tx, id string, writer sandbox.ID, g sandbox.Generation) error {
	_, err := tx.Exec(ctx, `UPDATE durable_copy SET writer = ?, generation = ? WHERE id = ?`, string(writer), int64(g), id)
	return err
}

// Carry keeps the copies of a sandbox and its volumes current across a change of its generation in
// which it did not run.
func Carry(ctx context.Context, tx *store.Tx, writer sandbox.ID, from, to sandbox.Generation) error {
	_, err := tx.Exec(ctx, `UPDATE durable_copy SET generation = ? WHERE writer = ? AND generation = ?`, int64(to), string(writer), int64(from))
	return err
}

// Outdate marks the copies of a sandbox and its volumes as outdated.
func Outdate(ctx context.Context, tx *store.Tx, writer sandbox.ID) error {
	_, err := tx.Exec(ctx, `UPDATE durable_copy SET generation = ? WHERE writer = ?`, int64(sandbox.NoGeneration), string(writer))
	return err
}

// LastWriter returns the last sandbox that held a volume, even if it has ended.
func LastWriter(ctx context.Context, tx *store.Tx, volume sandbox.Object) (id sandbox.ID, err error) {
	_, err = tx.Row(ctx, `SELECT sandbox_id FROM volume WHERE tenant = ? AND name = ?`, []any{[]byte(volume.Tenant), []byte(volume.Name)}, &id)
	return id, err
}

// DeletePending removes the row of an object whose first upload is no longer wanted.
func DeletePending(ctx context.Context, tx *store.Tx, id string) error {
	if found, err := tx.Row(ctx, `SELECT 1 FROM durable_copy WHERE id = ? AND manifest = '' AND host_generation = 0`+tx.ForUpdate(), []any{id}, new(int)); !found {
		return err
	}
	return Delete(ctx, tx, id)
}

// RequireNewer outdates a copy, and also any data on a host that is below the given generation or version.
func RequireNewer(ctx context.Context, tx *store.Tx, id string, least int64) error {
	_, err := tx.Exec(ctx, `UPDATE durable_copy SET generation = ?, host_generation = CASE WHEN host_generation < ? THEN ? ELSE host_generation END WHERE id = ?`,
		int64(sandbox.NoGeneration), least, least, id)
	return err
}

// WaiveNewer undoes RequireNewer for hosts, when a user has accepted the outdated copy.
func WaiveNewer(ctx context.Context, tx *store.Tx, id string) error {
	if unknown, err := tx.Row(ctx, `SELECT 1 FROM durable_manifest WHERE object_id = ? AND status = ? LIMIT 1`, []any{id, string(Unknown)}, new(int)); !unknown {
		return err
	}
	return AcceptOlder(ctx, tx, id)
}

// AcceptOlder lets a host's data count as an object's latest state even if its copy is newer.
func AcceptOlder(ctx context.Context, tx *store.Tx, id string) error {
	_, err := tx.Exec(ctx, `UPDATE durable_copy SET host_generation = 0 WHERE id = ?`, id)
	return err
}
