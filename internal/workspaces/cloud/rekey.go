package cloud

import (
	"context"
	"errors"
	"fmt"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/keyring"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/workspacedb"
	"github.com/paddock-dev/paddock/internal/verification"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// KeyHolder returns the component that checks and reports the Vault's key, and follows its rotations.
func (s *Store) KeyHolder() *keyring.Holder {
	load := func(ctx context.Context) (keyring.State, error) {
		return store.Read(ctx, s.DB, func(tx *store.Tx) (keyring.State, error) { return s.Vault.Ring.Read(ctx, tx) })
	}
	return &keyring.Holder{Ring: s.Vault.Ring, DB: s.DB, Log: s.Log, Role: "cloud", Load: load, Scan: s.rekey}
}

// vaultScan is one pass over the stored secrets.
type vaultScan struct {
	store      *Store
	keys       keyring.State
	readable   int
	unreadable []string
}

func (s *Store) rekey(ctx context.Context, keys keyring.State) ([]string, error) {
	scan := &vaultScan{store: s, keys: keys}
	err := rekeyTable(ctx, scan, workspacedb.Models, modelSecret)
	if err == nil {
		err = rekeyTable(ctx, scan, workspacedb.Credentials, credentialSecret)
	}
	if err == nil {
		s.Vault.opensNothing.Store(scan.readable == 0 && len(scan.unreadable) > 0)
		err = s.resealMCP(ctx, keys)
	}
	return scan.unreadable, err
}

// secretField locates the secret of a record.
type secretField[T any] func(*T) (*workspace.Sealed, purpose)

func modelSecret(m *workspace.Model) (*workspace.Sealed, purpose) { return &m.Key, modelPurpose(m) }

func credentialSecret(c *workspace.Credential) (*workspace.Sealed, purpose) {
	return &c.Password, credentialPurpose(c)
}

func rekeyTable[T any](ctx context.Context, scan *vaultScan, in workspacedb.Registry[T], field secretField[T]) error {
	for page := (Page{Limit: sweepPage}); ; {
		var list List[*T]
		err := scan.store.transact(ctx, false, func(ctx context.Context, t *txn) (err error) {
			list, err = in.PageOfAll(ctx, t.u, page)
			return err
		})
		for _, record := range list.Items {
			if sealed, p := field(record); err == nil && scan.check(*sealed, p) {
				err = reseal(ctx, scan.store, in, workspacedb.NameKey(p.Tenant, p.Name), field)
			}
		}
		if page.After = list.Next; err != nil || list.Next == "" {
			return err
		}
	}
}

// check counts a secret, and reports whether it is due for re-encryption.
func (scan *vaultScan) check(sealed workspace.Sealed, p purpose) bool {
	if sealed.KeyID == "" {
		return false
	}
	if _, err := openWith(scan.keys.Known, sealed, p); err != nil {
		scan.unreadable = append(scan.unreadable, fmt.Sprintf("%s %s of tenant %s", p.kind, p.Name, p.Tenant))
		return false
	}
	scan.readable++
	return scan.keys.Rotated() && scan.keys.Current != nil && sealed.KeyID != scan.keys.Current.Vault.ID()
}

func reseal[T any](ctx context.Context, s *Store, in workspacedb.Registry[T], id workspacedb.Key, field secretField[T]) error {
	return s.transact(ctx, true, func(ctx context.Context, t *txn) error {
		record, err := in.Find(ctx, t.u, id)
		if record == nil {
			return err
		}
		sealed, p := field(record)
		secret, err := t.openSecret(ctx, *sealed, p)
		if err != nil {
			return err
		}
		if *sealed, err = t.sealSecret(ctx, secret, p); err != nil {
			return err
		}
		return t.flush(ctx, nil)
	})
}

// secretSection checks that the secrets of a table open.
func secretSection[T any](s *Store, name string, in workspacedb.Registry[T], field secretField[T]) verification.Section {
	return verification.Section{Name: name, List: func(ctx context.Context, after string) (checks []verification.Check, next string, _ error) {
		err := s.transact(ctx, false, func(ctx context.Context, t *txn) error {
			list, err := in.PageOfAll(ctx, t.u, Page{After: after, Limit: sweepPage})
			checks, next = nil, list.Next
			for _, record := range list.Items {
				sealed, p := field(record)
				_, cause := t.openSecret(ctx, *sealed, p)
				checks = append(checks, func(ctx context.Context) *client.VerifyFinding {
					f := s.finding(ctx, dependent{kind: p.kind, id: p.Name, tenant: p.Tenant}, cause)
					if f != nil && errors.Is(cause, fault.SecretUnreadable) {
						f.Status = client.VerifyAtRisk
					}
					return f
				})
			}
			return err
		})
		return checks, next, err
	}}
}
