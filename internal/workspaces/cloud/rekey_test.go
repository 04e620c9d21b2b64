package cloud_test

import (
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/keyring"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/secretdb"
	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
)

// reportsWrongKey runs the check of a starting process.
func (r rig) reportsWrongKey() bool {
	var log strings.Builder
	h := r.cloud.KeyHolder()
	h.Log = slog.New(slog.NewTextHandler(&log, nil))
	r.ok(h.Step(r.Context()))
	return strings.Contains(log.String(), "wrong encryption key")
}

func TestVaultFollowsKeyRotation(t *testing.T) {
	test := func(r rig) {
		defer func() { r.ok(r.sql(`DELETE FROM master_key`, `DELETE FROM key_history`)) }()
		r.withAddedAgent()
		r.useKey("wrong")
		r.equal(r.reportsWrongKey(), true) // although the database names no key

		ring, err := keyring.New("second", "first")
		r.ok(err)
		second, first := ring.Configured()[0], ring.Configured()[1]
		r.cloud.Vault = &cloud.Vault{Ring: ring}
		r.equal(values{r.reportsWrongKey(), request(r.withKey("once"), aCredential).Password.KeyID}, values{false, first.Vault.ID()})

		r.ok(r.cloud.DB.Update(r.Context(), func(tx *store.Tx) error {
			return errors.Join(secretdb.PinKey(r.Context(), tx, "", second.ID), secretdb.PutHistory(r.Context(), tx, second.ID, second.SealHistory(ring.Configured())))
		}))
		r.useKey("second")
		request(r, aTask)
		request(r.withKey("once"), aCredential)
		other := aCredential
		other.Password = "another"
		requestFails(r.withKey("once"), fault.IdempotencyConflict, other)

		r.equal(r.reportsWrongKey(), false)
		r.equal(request(r, cloud.ListCredentials{}).Items[0].Password.KeyID, second.Vault.ID())
		r.equal(request(r, cloud.OpenModel{Name: "m"}).Key, aModel.Key)

		r.useKey("first")
		requestFails(r, fault.SecretUnreadable, aTask)
		requestFails(r, fault.EncryptionKeyMismatch, aModel)
		r.equal(r.reportsWrongKey(), true)
	}
	onSQLite(t, test)
	onMariaDB(t, test)
}

// Released versions allowed a cloud role with its own generated key.
func TestVaultKeyMayDifferFromTheMasters(t *testing.T) {
	onSQLite(t, func(r rig) {
		r.ok(r.sql(`INSERT INTO master_key (id, key_id) VALUES (1, 'another')`))
		r.withAddedAgent()
		r.equal(r.reportsWrongKey(), true)
		request(r, aCredential)
		request(r, aTask)

		r.useKey("neither")
		r.equal(r.reportsWrongKey(), true)
		requestFails(r, fault.EncryptionKeyMismatch, aModel)
	})
}
