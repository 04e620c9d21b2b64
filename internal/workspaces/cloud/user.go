package cloud

import (
	"cmp"
	"context"
	"errors"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/tenantdb"
	"github.com/paddock-dev/paddock/internal/tenant"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// Caller identifies an authenticated user and the tenant that the request targets.
type Caller struct {
	Tenant workspace.TenantID
	User   workspace.UserID
	Key    string // idempotency key; required for writes

	// Person is who got the credential by single sign-on, or empty. It is omitted from the JSON, whose
	// stored digest identifies a request.
	Person string `json:"-"`
}

// access specifies whether a request writes, and who may send it.
type access struct{ writes, admin, nonMember bool }

var (
	accessRead         = access{}
	accessWrite        = access{writes: true}
	accessAdmin        = access{writes: true, admin: true}
	accessCreateTenant = access{writes: true, nonMember: true}
)

// Page sizes of user lists.
const (
	DefaultUserPage = 50
	MaxUserPage     = 100
)

// Request is a user request with response type A.
type Request[A any] interface {
	access() access
	run(context.Context, *txn) (A, error)
}

// DoRequest runs a user's request in one transaction. It checks membership, then the idempotency key, then
// the request's rules. It returns fault.NotFound for another tenant's records, and for the tenant itself if
// the user is not an active member.
func DoRequest[A any](ctx context.Context, s *Store, caller Caller, req Request[A]) (A, error) {
	var resp, none A
	if err := s.checkUploads(ctx, caller, req); err != nil {
		return none, err
	}
	required := req.access()
	serve := func(ctx context.Context, t *txn) (err error) {
		if err := t.admit(ctx, caller, required); err != nil {
			return err
		}
		if !required.writes {
			resp, err = req.run(ctx, t)
			return err
		}
		if !workspace.ValidID(caller.Key) {
			return fault.New(fault.InvalidSubmission, "invalid idempotency key of %d bytes", len(caller.Key))
		}
		write := func() (err error) {
			if err := t.checkStorage(ctx, req); err != nil {
				return err
			}
			if resp, err = req.run(ctx, t); err != nil {
				return err
			}
			return t.flush(ctx, nil)
		}
		once := func(content ...any) error { return t.once(ctx, "workspace-api", caller, content, &resp, write) }
		if r, ok := req.(interface{ secret() config.Secret }); ok { // its JSON hides the secret
			return t.withFingerprint(ctx, r.secret(), func(fingerprint []byte) error { return once(actionOf(req), req, fingerprint) })
		}
		return once(actionOf(req), req)
	}
	err := s.users.do(ctx, caller.Tenant, cmp.Or(s.CallTimeout, defaultCallTimeout), func() error { return s.transact(ctx, required.writes, serve) })
	if errors.Is(err, fault.SubmissionConflict) {
		err = fault.New(fault.IdempotencyConflict, "idempotency key %q", caller.Key)
	}
	if err != nil {
		return none, err
	}
	return resp, nil
}

// checkUploads verifies that the uploads that a request refers to exist. It accesses the object store, so
// it runs before the request's transaction.
func (s *Store) checkUploads(ctx context.Context, caller Caller, req any) error {
	r, ok := req.(interface{ urls() []string })
	if !ok {
		return nil
	}
	for _, url := range r.urls() {
		if sha256, ok := workspace.UploadDigest(url); ok {
			if err := s.useUpload(ctx, caller, sha256); err != nil {
				return err
			}
		}
	}
	return nil
}

// errNoMember does not reveal whether the tenant exists.
var errNoMember = &fault.Error{
	Code: fault.NotFound, Message: "the tenant does not exist, or the user is not an active member of it",
	Remedy: "ask an administrator of the tenant to add the user, or create the tenant",
}

func (t *txn) admit(ctx context.Context, caller Caller, required access) error {
	switch t.caller = (workspace.Member{Tenant: caller.Tenant, User: caller.User}); {
	case !workspace.ValidID(caller.User):
		return fault.New(fault.Unauthenticated, "the credential must identify a user with an ID of 1 to %d bytes", workspace.MaxID)
	case required.nonMember:
		return nil
	case !workspace.IsUUID(caller.Tenant):
		return errNoMember
	case required.admin: // serialize administrators, or two could remove each other
		if err := tenantdb.Lock(ctx, t.tx, caller.Tenant); err != nil {
			return err
		}
	}
	m, err := tenantdb.FindMember(ctx, t.tx, caller.Tenant, caller.User)
	switch {
	case err != nil:
		return err
	case !m.Active():
		return errNoMember
	case required.admin && !m.Admin:
		return fault.New(fault.AdminRequired, "user %q", caller.User)
	}
	t.caller, t.person = *m, caller.Person
	return nil
}

// paged reads one page of a user's list.
func paged[I, T any](ctx context.Context, of I, p Page, read func(context.Context, I, Page) (List[T], error)) (List[T], error) {
	p, err := applyLimit(p, DefaultUserPage, MaxUserPage)
	if err != nil {
		return List[T]{}, err
	}
	return read(ctx, of, p)
}

// Authenticate returns the issued API key with the given secret, or fault.Unauthenticated.
func (s *Store) Authenticate(ctx context.Context, secret string) (tenant.Key, error) {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(s.CallTimeout, defaultCallTimeout))
	defer cancel()
	return store.Read(ctx, s.DB, func(tx *store.Tx) (tenant.Key, error) { return tenantdb.Authenticate(ctx, tx, secret) })
}
