package sandboxdb

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
)

// Reporter is what a heartbeat needs of its host's row.
type Reporter struct {
	ID          host.ID
	Machine     host.Machine
	Version     string // of the cubelet
	Runsc       string // see host.Restore.InstalledRunsc
	Quota       host.Quota
	HeartbeatAt time.Time
	// ArtifactsDigest is host.ArtifactsDigest of the list in the table host_artifacts. It is empty until the host
	// has sent one.
	ArtifactsDigest string

	revision  int64
	readiness string
}

func scanReporter(r store.Scanner) (h Reporter, err error) {
	var registration, settings []byte
	var heard int64
	if err := r.Scan(&h.ID, &registration, &settings, &heard, &h.ArtifactsDigest, &h.revision, &h.readiness); err != nil {
		return h, err
	}
	var f host.Record
	if err = json.Unmarshal(registration, &f.Registration); err == nil && settings != nil {
		err = json.Unmarshal(settings, &f.Settings)
	}
	h.Machine = f.Machine
	h.Quota = f.Settings.Quota
	h.HeartbeatAt = time.UnixMicro(heard)
	h.Version = f.Version
	h.Runsc = f.Restore.InstalledRunsc()
	return h, err
}

// LockReporter locks a host's row for RecordHeartbeat. It returns fault.HostUnknown for an unregistered host.
func LockReporter(ctx context.Context, tx *store.Tx, id host.ID) (Reporter, error) {
	h, found, err := store.Prefetch(tx, "reporter", id, func(ids []host.ID) (map[host.ID]Reporter, error) {
		in, args := store.In(store.Bytes(ids))
		return store.CollectByKey(ctx, tx, scanReporter, func(h Reporter) host.ID { return h.ID },
			`SELECT id, registration, wish, heard_us, artifacts_digest, revision, readiness
				FROM host`+tx.ByKey("host")+` WHERE id`+in+tx.ForUpdate(), args...)
	})
	if err == nil && !found {
		err = noHost(id)
	}
	return h, err
}

// RecordHeartbeat stores a host's status, and returns the new ArtifactsDigest. With sameArtifacts, the status has no
// list and the stored one stays. A report with an older revision than the stored one arrived out of order, and updates
// only the heartbeat time.
func RecordHeartbeat(ctx context.Context, tx *store.Tx, h Reporter, s host.Status, sameArtifacts bool) (digest string, err error) {
	u := store.RowUpdate{Table: "host", ID: []byte(h.ID), Set: []store.Column{{Name: "heard_us", Value: tx.Now.UnixMicro()}}}
	if s.Usage.Revision < h.revision || sameArtifacts && h.ArtifactsDigest == "" { // The next report has the list.
		_, err := tx.UpdateRow(ctx, u)
		return h.ArtifactsDigest, err
	}
	digest = h.ArtifactsDigest
	if !sameArtifacts {
		if digest, err = putArtifacts(ctx, tx, h, s.Artifacts); err != nil {
			return "", err
		}
	}
	s.Usage.LocalMetricAt = tx.Now
	s.Artifacts = nil
	status, err := json.Marshal(s)
	if err != nil {
		return "", err
	}
	u.Set = append(u.Set, store.Column{Name: "status", Value: status},
		store.Column{Name: "revision", Value: s.Usage.Revision}, store.Column{Name: "artifacts_digest", Value: digest})
	if _, err = tx.UpdateRow(ctx, u); err == nil && h.readiness != readinessOf(s) {
		err = announceReadiness(ctx, tx, h.ID, s)
	}
	return digest, err
}

// putArtifacts stores a host's list if it has changed, and returns its digest.
func putArtifacts(ctx context.Context, tx *store.Tx, h Reporter, artifacts []string) (string, error) {
	digest := host.ArtifactsDigest(artifacts)
	if digest == h.ArtifactsDigest {
		return digest, nil
	}
	list, err := json.Marshal(artifacts)
	if err != nil {
		return "", err
	}
	return digest, tx.Apart(func() error {
		_, err := tx.Exec(ctx, `REPLACE INTO host_artifacts (host_id, list) VALUES (?, ?)`, []byte(h.ID), list)
		return err
	})
}

// artifactsKey is the key of a host's list in the store's cache.
type artifactsKey host.ID

// ArtifactsOf returns the list that a host's row names by its digest, or a later one. Callers share it.
func ArtifactsOf(ctx context.Context, tx *store.Tx, id host.ID, digest string) ([]string, error) {
	return store.Cached(tx, artifactsKey(id), digest, func() (artifacts []string, version string, _ error) {
		list, found, err := store.First(ctx, tx, store.ScanValue[[]byte], `SELECT list FROM host_artifacts WHERE host_id = ?`, []byte(id))
		if found {
			err = json.Unmarshal(list, &artifacts)
		}
		return slices.Clip(artifacts), host.ArtifactsDigest(artifacts), err
	})
}

// LastHeartbeat returns when a host last registered or reported.
func LastHeartbeat(ctx context.Context, tx *store.Tx, id host.ID) (at time.Time, registered bool, _ error) {
	return store.Prefetch(tx, "heartbeat", id, func(ids []host.ID) (map[host.ID]time.Time, error) {
		in, args := store.In(store.Bytes(ids))
		return heartbeats(ctx, tx, "id"+in, args...)
	})
}

// SilentHosts returns the last heartbeats of the hosts that have sent none since the given time.
func SilentHosts(ctx context.Context, tx *store.Tx, since time.Time) (map[host.ID]time.Time, error) {
	return heartbeats(ctx, tx, "heard_us < ?", since.UnixMicro())
}

func heartbeats(ctx context.Context, tx *store.Tx, condition string, args ...any) (map[host.ID]time.Time, error) {
	heard := map[host.ID]time.Time{}
	_, err := store.Collect(ctx, tx, func(r store.Scanner) (id host.ID, err error) {
		var us int64
		err = r.Scan(&id, &us)
		heard[id] = time.UnixMicro(us)
		return id, err
	}, `SELECT id, heard_us FROM host WHERE `+condition, args...)
	return heard, err
}
