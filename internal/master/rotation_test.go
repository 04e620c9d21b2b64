package master_test

import (
	"errors"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/keyring"
	"github.com/paddock-dev/paddock/internal/master/egress"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/store"
)

// keyedMaster is a master process with its own keys and address.
type keyedMaster struct {
	*client.Client
	t    *testing.T
	stop func()
}

func keyRig(t *testing.T, dsn string) *rig {
	return newRig(t, dsn, func(c *config.Config) {
		c.Master.CreateTimeout, c.Master.DistributeTimeout, c.ArtifactStore.StateDir = 5*time.Minute, 5*time.Minute, t.TempDir()
	})
}

// startWithKeys stops some masters, and starts one behind the front.
func (r *rig) startWithKeys(key, previous config.Secret, replaced ...keyedMaster) keyedMaster {
	for _, m := range replaced {
		m.stop()
	}
	r.cfg.WorkspaceAPI.EncryptionKey, r.cfg.WorkspaceAPI.PreviousEncryptionKey = key, previous
	p := r.start()
	server := httptest.NewServer(p.Handler())
	r.t.Cleanup(server.Close)
	m := keyedMaster{client.New(server.URL, apiKey), r.t, p.stop}
	m.keyID()
	return m
}

// keyID also makes the master check its key.
func (m keyedMaster) keyID() string {
	s, err := m.GetEncryptionKey(m.t.Context())
	must(m.t, err)
	return s.KeyID
}

func (m keyedMaster) rotate() error {
	return errOf(m.RotateEncryptionKey(m.t.Context(), client.EncryptionKeyRotateRequest{}))
}

func (m keyedMaster) reset(confirm string) error {
	return errOf(m.ResetEncryptionKey(m.t.Context(), client.EncryptionKeyResetRequest{Confirm: confirm}))
}

func (m keyedMaster) set(name string) error {
	return errOf(m.SetSecret(m.t.Context(), client.SecretSetRequest{Name: name, Value: "value-" + name, Domains: []string{"a.example"}}))
}

// expectClosedTo checks how many of the stored secrets and authorities a key does not open by itself.
func (r *rig) expectClosedTo(key config.Secret, want int) {
	r.t.Helper()
	ring, err := keyring.New(key, "")
	must(r.t, err)
	closed, err := (&egress.Service{DB: &masterdb.DB{Store: r.db}}).Rekey(r.t.Context(), keyring.State{Known: ring.Configured()})
	if err != nil || len(closed) != want {
		r.t.Fatalf("key %s leaves %d closed, want %d (%v)", key.Reveal(), len(closed), want, err)
	}
}

// onKeyTables runs statements for each table that depends on the key, in one transaction.
func (r *rig) onKeyTables(statements ...string) {
	must(r.t, r.db.Update(r.t.Context(), func(tx *store.Tx) error {
		for _, table := range []string{"tenant_authority", "tenant_secret", "master_key", "key_history"} {
			for _, s := range statements {
				if _, err := tx.Exec(r.t.Context(), strings.ReplaceAll(s, "@", table)); err != nil {
					return err
				}
			}
		}
		return nil
	}))
}

func (r *rig) saveKeyTables() { r.onKeyTables(`CREATE TABLE saved_@ AS SELECT * FROM @`) }
func (r *rig) restoreKeyTables() {
	r.onKeyTables(`DELETE FROM @`, `INSERT INTO @ SELECT * FROM saved_@`)
}

func (r *rig) expectAuditedOnce(action string) {
	r.t.Helper()
	if entries, _, err := r.api.ListAuditPage(r.t.Context(), client.AuditQuery{Action: action}); err != nil || len(entries) != 1 {
		r.t.Errorf("%s: %v, %v", action, entries, err)
	}
}

func TestKeyRotationWithTwoMasters(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		r := keyRig(t, dsn)
		a, b := r.startWithKeys("old", ""), r.startWithKeys("old", "")
		h := r.hostWith(0, func(h *fakeHost) { h.egressProxy = true })
		r.shareTemplate(alias("app"))
		create := func(m keyedMaster, requestID, secret string) string {
			q := injecting("a.example", "literal", "${secrets."+secret+"}")
			q.RequestID = requestID
			s, err := m.CreateSandbox(t.Context(), q)
			must(t, err)
			h.expectValues(s.SandboxID, "literal|value-"+secret)
			return s.SandboxID
		}
		refused(t, a.rotate(), fault.StateConflict)

		a = r.startWithKeys("new", "old", a)
		must(t, a.set("one"))
		first := create(b, "first", "one")
		refused(t, a.rotate(), fault.StateConflict)

		b = r.startWithKeys("new", "old", b)
		must(t, errors.Join(a.rotate(), b.set("two")))
		r.expectClosedTo("old", 3)
		r.expectClosedTo("new", 0)
		must(t, b.rotate())
		r.expectAuditedOnce("encryption_key.rotate")

		a = r.startWithKeys("new", "", a, b)
		if create(a, "first", "one") != first {
			t.Error("a repeated create made another sandbox")
		}
		if second := create(a, "second", "two"); string(h.secretsOf(second).GetCaKey()) != string(h.secretsOf(first).GetCaKey()) {
			t.Error("the authority changed")
		}
		clones, err := a.CloneSandbox(t.Context(), client.CloneRequest{SandboxID: first})
		must(t, err)
		h.expectValues(clones.Data[0].SandboxID, "literal|value-one")
		if strings.Contains(r.said.String(), "wrong encryption key") {
			t.Error("a master reported a wrong key")
		}
		refused(t, r.startWithKeys("old", "new").rotate(), fault.StateConflict)
		refused(t, r.startWithKeys("old", "").set("three"), fault.EncryptionKeyMismatch)
	})
}

func TestKeyRotationSurvivesRestores(t *testing.T) {
	t.Parallel()
	r := keyRig(t, sqlite(t))
	m := r.startWithKeys("second", "first")
	must(t, m.set("one"))
	r.saveKeyTables()
	must(t, m.rotate())
	m = r.startWithKeys("third", "second", m)
	must(t, m.rotate())
	third := m.keyID()

	// The store loses the history, and a master puts it back.
	must(t, os.Remove(filepath.Join(r.cfg.ArtifactStore.StateDir, third+".keys")))
	m = r.startWithKeys("third", "", m)

	r.restoreKeyTables()
	must(t, m.set("two"))
	m.keyID()
	r.expectClosedTo("third", 0)

	m.stop()
	r.restoreKeyTables()
	m = r.startWithKeys("first", "")
	if !strings.Contains(r.said.String(), "was rotated later") {
		t.Error("a master did not report its replaced key")
	}

	m = r.startWithKeys("third", "", m)
	must(t, m.set("two"))
	s, err := m.GetEncryptionKey(t.Context())
	if err != nil || s.KeyID != third || len(s.Holders) != 1 || len(s.Holders[0].KeyIDs) != 3 {
		t.Errorf("%+v, %v", s, err)
	}
	r.expectClosedTo("third", 0)
}

func TestWrongKeyOnEmptyDatabase(t *testing.T) {
	t.Parallel()
	r := keyRig(t, sqlite(t))
	wrong, right := r.startWithKeys("wrong", ""), r.startWithKeys("right", "")
	must(t, right.set("one"))
	r.saveKeyTables()
	r.onKeyTables(`DELETE FROM @`)
	must(t, wrong.set("one"))
	r.restoreKeyTables()
	refused(t, wrong.set("one"), fault.EncryptionKeyMismatch)
	must(t, right.set("two"))
	r.expectClosedTo("right", 0)
}

func TestReadingTheStoreDoesNotChooseTheKey(t *testing.T) {
	t.Parallel()
	r := keyRig(t, sqlite(t))
	for _, name := range []string{"copy-1.manifest", "copy-1.record"} {
		must(t, os.WriteFile(filepath.Join(r.cfg.ArtifactStore.StateDir, name), []byte("under another key"), 0o600))
	}
	wrong := r.startWithKeys("wrong", "")
	must(t, errOf(wrong.Recover(t.Context(), client.RecoverRequest{TakeOver: true, DryRun: true})))
	must(t, r.startWithKeys("right", "", wrong).set("one"))
}

func TestLostKeyReset(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		r := keyRig(t, dsn)
		old := r.startWithKeys("lost", "")
		must(t, old.set("one"))
		lost, m := old.keyID(), r.startWithKeys("new", "")
		if !strings.Contains(r.said.String(), "wrong encryption key") {
			t.Error("the master did not report its wrong key")
		}
		refused(t, m.rotate(), fault.EncryptionKeyMismatch)
		refused(t, old.reset(lost), fault.StateConflict)
		refused(t, m.reset(lost), fault.StateConflict)
		for asked, want := range map[*client.Client]int{old.Client: 0, m.Client: 3} { // the key, the authority and the secret
			report, err := asked.Verify(t.Context(), client.VerifyOptions{})
			if err != nil || report.Checked["secrets"] != 3 || strings.Count(fmt.Sprint(report.Findings), client.VerifyAtRisk) != want {
				t.Errorf("%+v, %v", report, err)
			}
		}
		old.stop()
		refused(t, m.reset(""), fault.InvalidInput)
		r.expectClosedTo("new", 2)
		must(t, errors.Join(m.reset(lost), m.set("two")))
		r.expectClosedTo("new", 0)
		r.expectAuditedOnce("encryption_key.reset")
	})
}
