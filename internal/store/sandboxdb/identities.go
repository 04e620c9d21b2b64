package sandboxdb

import (
	"context"
	"encoding/json"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
)

// GetIdentity returns a host's identity, which may be unknown.
func GetIdentity(ctx context.Context, tx *store.Tx, id host.ID) (host.Identity, error) {
	return identity(ctx, tx, id, "")
}

// LockIdentity reads a host's identity and locks it, so that the transaction cannot overlap a revocation.
func LockIdentity(ctx context.Context, tx *store.Tx, id host.ID) (host.Identity, error) {
	return identity(ctx, tx, id, tx.ForUpdate())
}

func identity(ctx context.Context, tx *store.Tx, id host.ID, lock string) (host.Identity, error) {
	i, _, err := store.Prefetch(tx, "identity"+lock, id, func(ids []host.ID) (map[host.ID]host.Identity, error) {
		in, args := store.In(store.Bytes(ids))
		return store.CollectByKey(ctx, tx, func(r store.Scanner) (i host.Identity, err error) {
			var revoked int64
			err = r.Scan(&i.ID, &i.JoinedKey, &revoked)
			i.Known = true
			i.Revoked = revoked > 0
			return i, err
		}, func(i host.Identity) host.ID { return i.ID }, `SELECT host_id, key_sha256, revoked_us
			FROM host_identity`+tx.ByKey("host_identity")+` WHERE host_id`+in+lock, args...)
	})
	i.ID = id
	return i, err
}

// PutIdentity stores what LockIdentity returned, after a change. If another transaction has made an
// unknown identity known since, it returns fault.VersionConflict.
func PutIdentity(ctx context.Context, tx *store.Tx, i host.Identity) error {
	var revoked int64
	if i.Revoked {
		revoked = tx.Now.UnixMicro()
	}
	if !i.Known {
		return tx.Insert(ctx, fault.New(fault.VersionConflict, "identity of host %s", i.ID),
			`INSERT INTO host_identity (host_id, key_sha256, revoked_us) VALUES (?, ?, ?)`, []byte(i.ID), i.JoinedKey, revoked)
	}
	_, err := tx.Exec(ctx, `UPDATE host_identity SET key_sha256 = ?, revoked_us = ? WHERE host_id = ?`, i.JoinedKey, revoked, []byte(i.ID))
	return err
}

// DeleteIdentity makes a host's identity unknown.
func DeleteIdentity(ctx context.Context, tx *store.Tx, id host.ID) error {
	_, err := tx.Exec(ctx, `DELETE FROM host_identity WHERE host_id = ?`, []byte(id))
	return err
}

// Revocations returns a number that changes whenever a host is revoked.
func Revocations(ctx context.Context, tx *store.Tx) (mark int64, err error) {
	_, err = tx.Row(ctx, `SELECT COALESCE(MAX(revoked_us) + COUNT(*), 0) FROM host_identity WHERE revoked_us > 0`, nil, &mark)
	return mark, err
}

// MarkNotReady replaces the readiness that a host reported, until its next heartbeat.
func MarkNotReady(ctx context.Context, tx *store.Tx, f host.Record, reason string) error {
	f.Ready = false
	f.Reason = reason
	status, err := json.Marshal(f.Status)
	if err == nil {
		_, err = tx.Exec(ctx, `UPDATE host SET status = ? WHERE id = ?`, status, []byte(f.ID))
	}
	if err == nil {
		err = announceReadiness(ctx, tx, f.ID, f.Status)
	}
	return err
}

// AddJoinToken stores the digest of a token, and deletes the tokens that expired over a day ago. id
// is empty for a token that any host may use.
func AddJoinToken(ctx context.Context, tx *store.Tx, digest string, id host.ID, uses int, expires time.Time) error {
	if _, err := tx.Exec(ctx, `DELETE FROM join_token WHERE expires_us < ?`, tx.Now.Add(-24*time.Hour).UnixMicro()); err != nil {
		return err
	}
	_, err := tx.Exec(ctx, `INSERT INTO join_token (sha256, host_id, uses_left, expires_us) VALUES (?, ?, ?, ?)`,
		digest, append([]byte{}, id...), uses, expires.UnixMicro())
	return err
}

// UseJoinToken counts one use of a token and returns the host that it is for, or fault.JoinRejected.
func UseJoinToken(ctx context.Context, tx *store.Tx, digest string) (host.ID, error) {
	var id []byte
	var uses, expires int64
	found, err := tx.Row(ctx, `SELECT host_id, uses_left, expires_us FROM join_token
		WHERE sha256 = ?`+tx.ForUpdate(), []any{digest}, &id, &uses, &expires)
	switch {
	case err != nil:
		return "", err
	case !found:
		return "", fault.New(fault.JoinRejected, "the join token is unknown")
	case expires <= tx.Now.UnixMicro():
		return "", fault.New(fault.JoinRejected, "the join token expired at %s", time.UnixMicro(expires).UTC().Format(time.RFC3339))
	case uses < 1:
		return "", fault.New(fault.JoinRejected, "the join token is used up")
	}
	_, err = tx.Exec(ctx, `UPDATE join_token SET uses_left = uses_left - 1 WHERE sha256 = ?`, digest)
	return host.ID(id), err
}

// DeleteJoinTokens deletes the tokens that were created for one host.
func DeleteJoinTokens(ctx context.Context, tx *store.Tx, id host.ID) error {
	_, err := tx.Exec(ctx, `DELETE FROM join_token WHERE host_id = ?`, []byte(id))
	return err
}
