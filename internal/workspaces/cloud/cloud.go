// Package cloud runs Workspace transactions: control contract calls, user requests and the sweep.
//
// Each call is a struct with a typed response. It locks only the Workspaces that it changes, applies the
// rules of package workspace, and stores the outcome in one short transaction, which concurrent controller
// writes may share. The lock order is tenant, member, Project, Workspaces by ID, lease.
//
// This package must not depend on a transport, and must never call the object store or publish a signal
// inside a transaction.
package cloud

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"log/slog"
	"reflect"
	"sync"
	"time"
	"uuid"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/installation"
	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/platform/lease"
	"github.com/paddock-dev/paddock/internal/platform/wake"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/workspacedb"
	"github.com/paddock-dev/paddock/internal/tenant"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

const (
	// DefaultLeaseTTL is how long the controller's lease lasts without a renewal.
	DefaultLeaseTTL = 30 * time.Second
	// defaultCallTimeout bounds a transaction, including retries. It matches the timeout of stock clients.
	defaultCallTimeout = 10 * time.Second
)

// ObjectStore stores Revisions.
type ObjectStore interface {
	// GrantUpload signs an upload to key. If sha256 is set, the content must have that hex digest.
	GrantUpload(ctx context.Context, key, sha256 string, ttl time.Duration) (workspace.Grant, error)
	// GrantDownload signs a read of key.
	GrantDownload(ctx context.Context, key string, ttl time.Duration) (workspace.Grant, error)
	// Verify reports whether o exists as declared. An error means that the result is unknown.
	Verify(ctx context.Context, o blob.Object) (bool, error)
}

// Publisher receives signals after their transaction commits. Publish must not block.
type Publisher interface {
	Publish(workspace.Signal)
}

// Store reads and writes Workspace state. Only the database is authoritative, so any number of Stores may
// share one. A Store is safe for concurrent use.
type Store struct {
	DB          *store.Store
	Objects     ObjectStore   // nil: runs deliver no Revisions
	Vault       *Vault        // nil: secrets cannot be stored
	Signals     Publisher     // nil: signals are dropped
	LeaseTTL    time.Duration // 0: DefaultLeaseTTL
	CallTimeout time.Duration // per transaction; 0: ten seconds
	Log         *slog.Logger  // nil: no logging

	Files Files
	// Operator is the tenant whose entries in the audit log have no owner.
	Operator tenant.Operator
	// SetupCacheBytes bounds the cached setups of each tenant, which need Files.Store. 0 turns the cache off.
	SetupCacheBytes int64
	// DeliverOnDemand limits delivery to runs that were created after an agent was added. Other
	// runs skip it, as their controller may expect from a server without S3.
	DeliverOnDemand bool

	wakers  wake.Topics[workspace.RunID] // notifies goroutines of this process's commits
	users   limiter
	writers writers
	cache   workspacedb.Cache // used by group commits

	guardOnce   sync.Once
	objectGuard *installation.Writer // see guard
}

// Page selects a page of a list.
type Page = workspacedb.Page

// List is a page of a list, with the next page's cursor.
type List[T any] = workspacedb.List[T]

// None is an empty response.
type None struct{}

// txn is one attempt at a call.
type txn struct {
	*workspace.Change
	s          *Store
	tx         *store.Tx
	u          *workspacedb.Unit
	aggregates map[workspace.ID]*workspace.Aggregate

	from    Envelope                // set for controller calls
	lease   lease.Lease             // the controller's lease, once checked
	verdict workspace.Verdict       // result of verifying the call's Revision
	changes *workspace.ChangeCounts // from the history of that Revision
	caller  workspace.Member        // set for user requests
	person  string                  // see Caller.Person
}

func (s *Store) logDamage(ctx context.Context, err error) {
	if s.Log != nil {
		s.Log.ErrorContext(ctx, "damaged record", "error", err)
	}
}

// transact runs fn in a transaction, retries it on conflict, and publishes its signals.
func (s *Store) transact(ctx context.Context, writes bool, fn func(context.Context, *txn) error) error {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(s.CallTimeout, defaultCallTimeout))
	defer cancel()
	run := s.DB.View
	if writes {
		run = s.DB.Update
	}
	var t *txn
	err := run(ctx, func(tx *store.Tx) error {
		t = s.begin(tx, workspacedb.NewUnit(tx))
		return fn(ctx, t)
	})
	if t != nil {
		for damage := range t.u.Damage() {
			s.logDamage(ctx, damage)
		}
	}
	if errors.Is(err, store.ErrLostRace) { // every retry conflicted, which indicates overload rather than a stale version
		return fault.New(fault.StoreUnavailable, "too many concurrent writers (%s)", err.Error())
	}
	if err == nil && writes {
		t.publish()
	}
	return err
}

func (s *Store) begin(tx *store.Tx, u *workspacedb.Unit) *txn {
	change := &workspace.Change{Now: tx.Now.UTC(), NewID: newID, Delivers: s.Objects != nil, OnDemand: s.DeliverOnDemand}
	return &txn{Change: change, s: s, tx: tx, u: u, aggregates: map[workspace.ID]*workspace.Aggregate{}}
}

// publish sends the signals of a committed call.
func (t *txn) publish() {
	t.wakeRuns()
	if t.s.Signals != nil {
		for _, signal := range t.Signals {
			t.s.Signals.Publish(signal)
		}
	}
}

func newID() string { return uuid.NewV7().String() }

// stage returns the writes that persist the call's changes.
func (t *txn) stage(ctx context.Context) ([]workspacedb.Write, error) {
	for _, a := range t.aggregates {
		a.Refresh()
	}
	if t.InternalErr != nil {
		return nil, t.InternalErr
	}
	writes, err := t.u.Writes(t.Added)
	if err != nil {
		return nil, err
	}
	for _, m := range t.Transitions {
		t.tx.LogTransitionFor(ctx, m.Machine, m.ID, m.Event, m.From, m.To)
	}
	return writes, nil
}

// flush stores the call's changes, under fence if it is not nil.
func (t *txn) flush(ctx context.Context, fence *lease.Fence) error {
	writes, err := t.stage(ctx)
	if err != nil {
		return err
	}
	return workspacedb.Flush(ctx, t.tx, writes, fence)
}

// submission builds a write's idempotency record. id and content must be JSON-encodable.
func submission(namespace string, id, content any) (store.Submission, error) {
	key, errID := digest(id)
	fingerprint, errContent := digest(content)
	return store.Submission{Holder: namespace, ID: hex.EncodeToString(key), Fingerprint: fingerprint}, cmp.Or(errID, errContent)
}

// once calls do, which must fill resp. For a replayed submission, it fills resp from the stored response
// instead.
func (t *txn) once(ctx context.Context, namespace string, id, content, resp any, do func() error) error {
	s, err := submission(namespace, id, content)
	if err != nil {
		return err
	}
	replayed := true
	stored, err := t.tx.Once(ctx, s, func() ([]byte, error) {
		replayed = false
		if err := do(); err != nil {
			return nil, err
		}
		b, err := json.Marshal(resp)
		return b, encodingError(err)
	})
	if err != nil || !replayed {
		return err
	}
	reflect.ValueOf(resp).Elem().SetZero() // an earlier attempt may have filled it
	return encodingError(json.Unmarshal(stored, resp))
}

func digest(v any) ([]byte, error) {
	h := sha256.New()
	err := json.NewEncoder(h).Encode(v)
	return h.Sum(nil), encodingError(err)
}

// encodingError marks err as internal, so that it is not mistaken for a database error.
func encodingError(err error) error {
	if err == nil {
		return nil
	}
	return fault.Wrap(fault.Internal, err, "encode a submission")
}

func actionOf(call any) string { return reflect.TypeOf(call).Name() }
