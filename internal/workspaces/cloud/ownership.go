package cloud

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/installation"
	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// The collector's actions in the audit log.
const (
	actionObjectDelete  = "object.delete"
	actionObjectDiscard = "object.discard"
	actionUploadExpire  = "upload.expire"
)

// guard returns the guard of Files.Store, which must be set.
func (s *Store) guard() *installation.Writer {
	s.guardOnce.Do(func() {
		log := cmp.Or(s.Log, slog.New(slog.DiscardHandler))
		s.objectGuard = &installation.Writer{Guard: installation.Guard{DB: s.DB, Log: log, Store: s.Files.Store, Recognize: s.recognize}}
	})
	return s.objectGuard
}

// checkDelete returns the installation if objects may be deleted, and otherwise fault.DeletionSuspended.
func (s *Store) checkDelete(ctx context.Context) (installdb.Installation, error) {
	if err := s.guard().CheckDelete(ctx); err != nil {
		return installdb.Installation{}, err
	}
	return installation.Get(ctx, s.DB)
}

// splitKey returns the first three elements of an object's key. name is a run's ID or an upload's digest.
func splitKey(key string) (kind string, tenant workspace.TenantID, name string) {
	parts := append(strings.SplitN(key, "/", 4), "", "")
	return parts[0], workspace.TenantID(parts[1]), parts[2]
}

// listByTenant returns the matching keys below a top directory.
func (s *Store) listByTenant(ctx context.Context, kind string, match func(string, blob.Info) bool) (map[workspace.TenantID][]string, error) {
	keys := map[workspace.TenantID][]string{}
	return keys, s.Files.Store.List(ctx, kind, func(key string, info blob.Info) error {
		if _, tenant, name := splitKey(key); name != "" && match(key, info) {
			keys[tenant] = append(keys[tenant], key)
		}
		return nil
	})
}

// knows reports whether a tenant's records account for an object.
func (r references) knows(key string) bool {
	switch kind, _, name := splitKey(key); kind {
	case "revisions":
		return r.runs[workspace.RunID(name)] || r.bundles[key]
	case "uploads":
		return r.own[key] || r.urls[workspace.UploadURL(name)]
	}
	return len(r.runs) > 0
}

// recognize reports whether the store is empty or has this database's objects. Revisions decide if there are
// any, because only their keys differ between installations.
func (s *Store) recognize(ctx context.Context) (bool, error) {
	for _, kind := range []string{"revisions", "uploads", "setups"} {
		all, err := s.listByTenant(ctx, kind, func(key string, _ blob.Info) bool { return kind == "setups" || isCharged(key) })
		if err != nil {
			return false, err
		}
		for tenant, keys := range all {
			if refs, err := s.references(ctx, tenant); err != nil || slices.ContainsFunc(keys, refs.knows) {
				return err == nil, err
			}
		}
		if len(all) > 0 {
			return false, nil
		}
	}
	return true, nil
}

// discardUnknown removes the objects of unknown runs and tenants that an operator has discarded. collect
// handles the uploads and setups of known tenants.
func (s *Store) discardUnknown(ctx context.Context, before time.Time, known []workspace.TenantID) error {
	if before.UnixMicro() == 0 {
		return nil
	}
	for _, kind := range []string{"revisions", "uploads", "setups"} {
		old, err := s.listByTenant(ctx, kind, func(_ string, info blob.Info) bool { return info.Modified.Before(before) })
		if err != nil {
			return err
		}
		for tenant, keys := range old {
			if kind != "revisions" && slices.Contains(known, tenant) {
				continue
			}
			refs, err := s.references(ctx, tenant)
			if err != nil {
				return err
			}
			for _, key := range slices.DeleteFunc(keys, refs.knows) {
				if err := s.removeAudited(ctx, actionObjectDiscard, key); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// removeAudited removes an object, after an entry in the audit log if it is a user's data.
func (s *Store) removeAudited(ctx context.Context, action, key string) error {
	if _, tenant, name := splitKey(key); isCharged(key) {
		e := template.AuditEntry{Tenant: s.Operator.OwnerOf(string(tenant)), Actor: "collector", Action: action, Subject: name, Detail: map[string]string{"key": key}}
		if err := s.DB.Update(ctx, func(tx *store.Tx) error { return templatedb.AddAudit(ctx, tx, e) }); err != nil {
			return err
		}
	}
	return s.remove(ctx, key)
}
