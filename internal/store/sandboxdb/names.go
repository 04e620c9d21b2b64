package sandboxdb

import (
	"context"
	"errors"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
)

// The table sandbox_name has an entry for each named sandbox that has not ended, and its primary key makes names
// unique. A sandbox's row keeps the name for its history. An entry whose sandbox is gone or has ended is harmless.

func nameEntry(tenant, name string) string { return tenant + "/" + name }

func holdsName(s sandbox.Sandbox) bool { return s.Name != "" && !s.Ended() }

// NameTakenError is fault.AlreadyExists for a sandbox's name.
type NameTakenError struct{ Holder sandbox.Sandbox }

func (e NameTakenError) Error() string { return e.Unwrap().Error() }

func (e NameTakenError) Unwrap() error {
	return &fault.Error{
		Code: fault.AlreadyExists, Message: "sandbox " + string(e.Holder.ID) + " has the name " + e.Holder.Name,
		Remedy: "get that sandbox with `--reuse`, delete it with `paddock sandbox delete " + e.Holder.Name + "`, or choose another name",
	}
}

// NamedSandbox returns the sandbox that holds a name in a tenant. The name must be valid.
func NamedSandbox(ctx context.Context, tx *store.Tx, tenant, name string) (s sandbox.Sandbox, found bool, _ error) {
	s, found, err := store.First(ctx, tx, scanSandbox,
		`SELECT `+sandboxColumns+` FROM sandbox_name`+tx.OrderedJoin()+`sandbox`+tx.ByKey("sandbox")+` ON id = sandbox_id
			WHERE entry = ?`, nameEntry(tenant, name))
	if err != nil || !found || !holdsName(s) {
		return sandbox.Sandbox{}, false, err
	}
	return s, true, nil
}

var errEntryExists = errors.New("the name has an entry")

// claimName makes s the holder of its name, if it has one.
func claimName(ctx context.Context, tx *store.Tx, s sandbox.Sandbox) error {
	if s.Name == "" {
		return nil
	}
	entry := nameEntry(s.Tenant, s.Name)
	err := tx.InsertRow(ctx, errEntryExists, `INSERT INTO sandbox_name (entry, sandbox_id) VALUES (?, ?)`, entry, string(s.ID))
	if !errors.Is(err, errEntryExists) {
		return err
	}
	// The failed insert has locked the entry.
	holder, found, err := NamedSandbox(ctx, tx, s.Tenant, s.Name)
	if err != nil {
		return err
	}
	if found {
		return NameTakenError{holder}
	}
	return tx.ExecAll(ctx, 1, `UPDATE sandbox_name SET sandbox_id = ? WHERE entry = ?`, string(s.ID), entry)
}

// reclaimName claims the name of a sandbox that is being recovered, and returns the name that it gets. If two sandboxes
// want one name, the later one has it, because users have known that one by it.
func reclaimName(ctx context.Context, tx *store.Tx, s sandbox.Sandbox) (string, error) {
	err := claimName(ctx, tx, s)
	taken, ok := errors.AsType[NameTakenError](err)
	switch other := taken.Holder; {
	case !ok:
		return s.Name, err
	case !other.CreatedAt.Before(s.CreatedAt):
		return "", nil
	default:
		if _, err := updateWithEvent(ctx, tx, other,
			updatedEvent(other, "its name went to the recovered sandbox "+string(s.ID)), `given_name = ''`); err != nil {
			return "", err
		}
		return s.Name, claimName(ctx, tx, s)
	}
}
