package cloud_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/workspacedb"
	"github.com/paddock-dev/paddock/internal/tenant"
	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	ws "github.com/paddock-dev/paddock/internal/workspaces/workspace"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

// Every scenario runs on both databases with a fake clock: synctest's for SQLite, and the session timestamp
// for MariaDB. A slow machine therefore expires nothing, and on MariaDB the process and database clocks
// differ by decades. On MariaDB each write also attempts a group commit first, as it would under load.

// deployment is a database, Cloud and an object store.
type deployment struct {
	*testing.T
	cloud   *cloud.Store
	objects *fakeObjects
	now     time.Time
	dsn     func() string
	ids     atomic.Int64

	mu      sync.Mutex
	signals []ws.Signal
}

// rig is a deployment with the identities of one controller and one user.
type rig struct {
	*deployment
	from   cloud.Envelope
	caller cloud.Caller
}

// tables is in deletion order: each table precedes those that it refers to.
var tables = strings.Fields(`thread_command thread_entry run force_stop receipt execution node effect operation workspace
	project model git_credential agent plugin_catalog tenant_member tenant`)

func migrate(dsn string) error {
	db, err := store.Open(context.Background(), store.Options{DSN: dsn, AutoMigrate: true})
	if err != nil {
		return err
	}
	return db.Close()
}

// Migrating costs more than a scenario, so each database is migrated once.
var (
	emptySQLite = sync.OnceValues(func() (file []byte, err error) {
		dir, err := os.MkdirTemp("", "paddock-cloud-")
		if err != nil {
			return nil, err
		}
		path := filepath.Join(dir, "empty.db")
		if err = migrate("sqlite:" + path); err == nil {
			file, err = os.ReadFile(path)
		}
		return file, errors.Join(err, os.RemoveAll(dir))
	})
	sharedMariaDB = sync.OnceValues(func() (string, error) {
		dsn, _, err := service.LaunchMariaDB() // the server stops when this process exits
		if err != nil {
			return "", err
		}
		return dsn, migrate(dsn)
	})
)

// scenario runs test on each database. It starts with tenant acme, its administrator ann, and controller a,
// which holds a one-year lease.
func scenario(t *testing.T, test func(rig)) {
	onSQLite(t, test)
	onMariaDB(t, test)
}

func onSQLite(t *testing.T, test func(rig)) {
	t.Run("SQLite", func(t *testing.T) {
		file, err := emptySQLite()
		path := service.SQLiteFile(t)
		synctest.Test(t, func(t *testing.T) {
			w := &deployment{T: t, now: time.Now().UTC(), dsn: func() string { return "sqlite:" + path }}
			w.ok(errors.Join(err, os.WriteFile(path, file, 0o600)))
			w.open()
			test(w.newRig())
		})
	})
}

func onMariaDB(t *testing.T, test func(rig)) {
	t.Run("MariaDB", func(t *testing.T) {
		tier.Integration(t)
		dsn, err := sharedMariaDB()
		w := &deployment{T: t, now: time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)}
		w.ok(err)
		w.dsn = func() string { return fmt.Sprintf("%s?timestamp=%d", dsn, w.now.Unix()) }
		w.open()
		w.ok(w.sql(mapSlice(slices.Concat([]string{"tenant_settings", "stored_object", "installation_location", "audit"}, tables, []string{"submission", "lease"}), func(t string) string { return "DELETE FROM " + t })...))
		w.ok(w.sql(`UPDATE installation SET recovered_us = 0, discard_us = 0`))
		test(w.newRig())
	})
}

func (w *deployment) open() {
	w.objects = &fakeObjects{}
	w.serve(&cloud.Store{Objects: w.objects, Signals: w, LeaseTTL: 365 * 24 * time.Hour, CallTimeout: 5 * time.Minute})
	w.Cleanup(func() { w.ok(w.cloud.DB.Close()) })
}

func (w *deployment) serve(cloud *cloud.Store) {
	if w.cloud, cloud.DB = cloud, w.connect(); cloud.DB.Dialect() == "mysql" {
		cloud.SimulateLoad()
	}
}

func (w *deployment) connect() *store.Store {
	db, err := store.Open(w.Context(), store.Options{DSN: w.dsn()})
	w.ok(err)
	return db
}

func (w *deployment) newRig() rig {
	r := rig{deployment: w, caller: cloud.Caller{Tenant: tenant.IDOf("acme"), User: "ann"}}
	request(r, cloud.CreateTenant{Name: "Acme", Slug: "acme"})
	return r.controller("a").acquire()
}

// restart replaces Cloud with a new instance on the same database.
func (w *deployment) restart() {
	prev := w.cloud
	w.ok(prev.DB.Close())
	w.serve(&cloud.Store{Objects: prev.Objects, Signals: prev.Signals, Vault: prev.Vault, Files: prev.Files, LeaseTTL: prev.LeaseTTL, CallTimeout: prev.CallTimeout})
}

// advanceClock advances the database's clock by d, which must be whole seconds.
func (w *deployment) advanceClock(d time.Duration) {
	if w.now = w.now.Add(d); w.cloud.DB.Dialect() == "sqlite" {
		time.Sleep(d) // virtual
		return
	}
	w.restart()
}

func (w *deployment) sweep() {
	w.Helper()
	w.ok(w.cloud.Sweep(w.Context()))
}

func (w *deployment) Publish(s ws.Signal) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.signals = append(w.signals, s)
}

// signalled returns the IDs of the published signals of one kind.
func (w *deployment) signalled(kind ws.SignalKind) (ids []string) {
	for _, s := range w.signals {
		if s.Kind == kind {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

func (w *deployment) newID() string { return fmt.Sprint("id-", w.ids.Add(1)) }

func (w *deployment) sql(statements ...string) error {
	return w.cloud.DB.Update(w.Context(), func(tx *store.Tx) (err error) {
		for i := 0; i < len(statements) && err == nil; i++ {
			_, err = tx.Exec(w.Context(), statements[i])
		}
		return err
	})
}

func (w *deployment) queryInt(query string) (n int64) {
	w.Helper()
	w.ok(w.cloud.DB.View(w.Context(), func(tx *store.Tx) error {
		_, err := tx.Row(w.Context(), query, nil, &n)
		return err
	}))
	return n
}

func (w *deployment) rows(table string) int { return int(w.queryInt("SELECT COUNT(*) FROM " + table)) }

// stored reads a record directly from the database, bypassing visibility rules.
func stored[I ~string, T any](r rig, table *workspacedb.Table[I, T], id I) (record *T) {
	r.Helper()
	r.ok(r.cloud.DB.View(r.Context(), func(tx *store.Tx) (err error) {
		record, err = table.Get(r.Context(), workspacedb.NewUnit(tx), id)
		return err
	}))
	return record
}

// expectNoWrites fails the test if fn publishes a signal or writes a record, a submission or the lease.
func (w *deployment) expectNoWrites(fn func()) {
	w.Helper()
	writes := "SELECT SUM(n) FROM (SELECT epoch + until_us AS n FROM lease UNION ALL SELECT 1 FROM submission UNION ALL SELECT rev FROM " +
		strings.Join(tables, " UNION ALL SELECT rev FROM ") + ") w"
	before, signals := w.queryInt(writes), len(w.signals)
	if fn(); w.queryInt(writes) != before || len(w.signals) != signals {
		w.Fatal("something was written or signalled")
	}
}

func (r rig) controller(id string) rig {
	r.from = cloud.Envelope{Controller: id, Epoch: r.from.Epoch}
	return r
}

func (r rig) instance(id string) rig {
	r.from.Instance = id
	return r
}

func (r rig) acquire() rig {
	r.Helper()
	r.from.Epoch = do(r, cloud.AcquireLease{}).Epoch
	return r
}

// handOver returns controller b, which has taken the lease from r.
func (r rig) handOver() rig {
	do(r, cloud.ReleaseLease{})
	return r.controller("b").acquire()
}

// withKey sets the submission ID and idempotency key, which are otherwise unique per call.
func (r rig) withKey(id string) rig {
	r.from.Submission, r.caller.Key = id, id
	return r
}

func (r rig) as(user ws.UserID) rig {
	r.caller.User = user
	return r
}

func (r rig) member(user ws.UserID) rig {
	request(r, cloud.SetMember{User: user})
	return r.as(user)
}

func (r rig) ensureKey() rig {
	if r.caller.Key == "" {
		return r.withKey(r.newID())
	}
	return r
}

func tryDo[A any](r rig, call cloud.Call[A]) error {
	_, err := cloud.Do(r.Context(), r.cloud, r.ensureKey().from, call)
	return err
}

func tryRequest[A any](r rig, req cloud.Request[A]) error {
	_, err := cloud.DoRequest(r.Context(), r.cloud, r.ensureKey().caller, req)
	return err
}

// do makes a controller's call that must succeed.
func do[A any](r rig, call cloud.Call[A]) A {
	r.Helper()
	resp, err := cloud.Do(r.Context(), r.cloud, r.ensureKey().from, call)
	r.ok(err)
	return resp
}

// request sends a user request that must succeed.
func request[A any](r rig, req cloud.Request[A]) A {
	r.Helper()
	resp, err := cloud.DoRequest(r.Context(), r.cloud, r.ensureKey().caller, req)
	r.ok(err)
	return resp
}

// callFails makes a controller call that must fail with code and write nothing.
func callFails[A any](r rig, code *fault.Code, call cloud.Call[A]) {
	r.Helper()
	r.expectNoWrites(func() {
		r.Helper()
		r.fails(tryDo(r, call), code)
	})
}

// requestFails is like callFails for a user request.
func requestFails[A any](r rig, code *fault.Code, req cloud.Request[A]) {
	r.Helper()
	r.expectNoWrites(func() {
		r.Helper()
		r.fails(tryRequest(r, req), code)
	})
}

func (w *deployment) ok(err error) {
	if w.Helper(); err != nil {
		w.Fatal(err)
	}
}

func (w *deployment) fails(err error, code *fault.Code) {
	if w.Helper(); err == nil || fault.Of(err) != code {
		w.Errorf("got %v, want %s", err, code.Name)
	}
}

// equal compares values as JSON, so that tests can write states as plain strings.
func (w *deployment) equal(got, want any) {
	w.Helper()
	x, errGot := json.Marshal(got)
	y, errWant := json.Marshal(want)
	if w.ok(errors.Join(errGot, errWant)); string(x) != string(y) {
		w.Fatalf("\n got %.2000s\nwant %.2000s", x, y)
	}
}

// values groups several values for one comparison.
type values []any

// race runs fn n times at once, and counts the outcomes by "ok" or fault code.
func race(n int, fn func(i int) error) map[string]int {
	errs, outcomes := make([]error, n), map[string]int{}
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() { errs[i] = fn(i) })
	}
	wg.Wait()
	for _, err := range errs {
		if err == nil {
			outcomes["ok"]++
		} else {
			outcomes[fault.Of(err).Name]++
		}
	}
	return outcomes
}

func mapSlice[T, U any](list []T, f func(T) U) (out []U) {
	for _, v := range list {
		out = append(out, f(v))
	}
	return out
}

// modified returns a deep copy of v with change applied.
func modified[T any](v T, change func(*T)) (other T) {
	b, err := json.Marshal(v)
	if err = errors.Join(err, json.Unmarshal(b, &other)); err != nil {
		panic(err)
	}
	change(&other)
	return other
}

// fakeObjects is a fake object store with fault injection. TestRevisionThroughS3 uses a real one.
type fakeObjects struct {
	has       []ws.StoredObject
	outage    error
	verifying func(context.Context)
}

func (o *fakeObjects) GrantUpload(_ context.Context, key, sha256 string, _ time.Duration) (ws.Grant, error) {
	return ws.Grant{Key: key, Method: "PUT", Headers: map[string]string{"sha256": sha256}}, o.outage
}

func (o *fakeObjects) GrantDownload(_ context.Context, key string, _ time.Duration) (ws.Grant, error) {
	return ws.Grant{Key: key, Method: "GET"}, o.outage
}

func (o *fakeObjects) Verify(ctx context.Context, object blob.Object) (bool, error) {
	if o.verifying != nil {
		o.verifying(ctx)
	}
	return slices.Contains(o.has, ws.StoredObject(object)), errors.Join(o.outage, ctx.Err())
}
