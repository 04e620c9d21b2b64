package cloud

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/platform/ctxio"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/tenantdb"
	"github.com/paddock-dev/paddock/internal/store/workspacedb"
	"github.com/paddock-dev/paddock/internal/verification"
	"github.com/paddock-dev/paddock/internal/workspaces/gitsource"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

var errObjectDamaged = errors.New("is missing or was altered")

// dependent is a record with the objects that it needs.
type dependent struct {
	kind, id string
	tenant   workspace.TenantID
	objects  []workspace.StoredObject // one without a checksum only has to exist
}

// needsUpload adds the file at url, if it is an upload. Records share uploads, so a section of their own reads them.
func (d dependent) needsUpload(url string) dependent {
	if digest, ok := workspace.UploadDigest(url); ok {
		d.objects = append(d.objects, workspace.StoredObject{Key: uploadsOf(d.tenant) + "/" + digest})
	}
	return d
}

func (d dependent) needsPlugin(p *workspace.Plugin) dependent {
	for _, target := range p.Targets {
		d = d.needsUpload(target.URL)
	}
	if p.Universal != nil {
		d = d.needsUpload(p.Universal.URL)
	}
	return d
}

func runNeeds(r *workspace.Run) dependent {
	d := dependent{kind: "run", id: string(r.ID), tenant: r.Tenant, objects: []workspace.StoredObject{{Key: r.Earlier.HistoryKey}}}
	if v := cmp.Or(r.Delivery.Revision, r.Autosaves.Latest); v != nil {
		d.objects = append(d.objects, v.History, v.Bundle)
	}
	if r.Prior != nil {
		d.objects = append(d.objects, r.Prior.Bundle)
	}
	d.objects = slices.DeleteFunc(slices.Compact(d.objects), func(o workspace.StoredObject) bool { return o.Key == "" })
	return d.needsUpload(r.Options.Repository)
}

// VerifySections returns the checks of all tenants' stored objects, except caches. With read, they compare
// checksums. The caller must be an operator.
func (s *Store) VerifySections(read bool) []verification.Section {
	sections := []verification.Section{
		sectionOf(s, "runs", read, workspacedb.LiveRuns(), runNeeds),
		sectionOf(s, "projects", read, workspacedb.LiveProjects(), func(p *workspace.Project) dependent {
			return dependent{kind: "project", id: string(p.ID), tenant: p.Tenant}.needsUpload(p.Repository)
		}),
		sectionOf(s, "agents", read, workspacedb.LiveAgents(), func(a *workspace.Agent) dependent {
			return dependent{kind: "agent", id: a.Name, tenant: a.Tenant}.needsPlugin(a.Plugin())
		}),
		sectionOf(s, "plugins", read, workspacedb.LivePlugins(), func(e *workspace.CatalogEntry) dependent {
			return dependent{kind: "plugin", id: e.ID + "@" + e.Version, tenant: e.Tenant}.needsPlugin(&e.Plugin)
		}),
		secretSection(s, "models", workspacedb.Models, modelSecret),
		secretSection(s, "credentials", workspacedb.Credentials, credentialSecret),
	}
	if read {
		sections = append(sections, verification.Section{Name: "uploads", List: s.listUploadChecks})
	}
	return sections
}

func sectionOf[T any](s *Store, name string, read bool, scan workspacedb.Scan[T], needs func(*T) dependent) verification.Section {
	load := func(ctx context.Context, after string) (list []dependent, next string, err error) {
		err = s.transact(ctx, false, func(ctx context.Context, t *txn) error {
			page, err := scan(ctx, t.u, Page{After: after, Limit: verification.BatchSize})
			list, next = nil, page.Next
			for _, record := range page.Items {
				list = append(list, needs(record))
			}
			return err
		})
		return list, next, err
	}
	return verification.Section{Name: name, List: func(ctx context.Context, after string) (checks []verification.Check, _ string, _ error) {
		list, next, err := load(ctx, after)
		if errors.Is(err, fault.RecordDamaged) {
			checks = append(checks, func(context.Context) *client.VerifyFinding {
				return verification.Found(client.VerifyFinding{Kind: "record"}, client.VerifyAtRisk, err, fault.RecordDamaged.Remedy)
			})
		}
		for _, d := range list {
			checks = append(checks, func(ctx context.Context) *client.VerifyFinding {
				cause := s.checkObjects(ctx, d.objects, read)
				if cause == nil {
					return nil
				}
				now, _, err := load(ctx, after)
				if err == nil && !slices.ContainsFunc(now, func(n dependent) bool { return slices.Equal(n.objects, d.objects) }) {
					return nil // it was deleted, or has a newer autosave
				}
				return s.finding(ctx, d, cause)
			})
		}
		return checks, next, ignore.Error(err, fault.RecordDamaged)
	}}
}

func (s *Store) listUploadChecks(ctx context.Context, after string) (checks []verification.Check, next string, _ error) {
	keys, err := store.Read(ctx, s.DB, func(tx *store.Tx) ([]string, error) { return tenantdb.ObjectsAfter(ctx, tx, after, collectPage) })
	for _, key := range keys {
		if next = key; !strings.HasPrefix(key, "uploads/") {
			continue
		}
		checks = append(checks, func(ctx context.Context) *client.VerifyFinding {
			// The other sections report a missing upload if a record needs it.
			cause := ignore.Error(s.checkObject(ctx, workspace.StoredObject{Key: key, SHA256: path.Base(key)}, true), fault.NotFound)
			return s.finding(ctx, dependent{kind: "upload", id: path.Base(key), tenant: workspace.TenantID(path.Base(path.Dir(key)))}, cause)
		})
		if len(checks) == verification.BatchSize {
			break
		}
	}
	return checks, next, err
}

func (s *Store) finding(ctx context.Context, d dependent, cause error) *client.VerifyFinding {
	if cause == nil {
		return nil
	}
	f := client.VerifyFinding{Kind: d.kind, ID: d.id, Tenant: string(d.tenant)}
	var deleted bool
	_ = s.DB.View(ctx, func(tx *store.Tx) error { // otherwise the ID names the tenant
		t, err := tenantdb.Get(ctx, tx, d.tenant)
		f.Tenant, deleted = cmp.Or(t.Slug, f.Tenant), t.Deleted
		return err
	})
	remedy := "restore that object from a backup of the store, or upload the same file again"
	switch {
	case deleted:
		return nil
	case !errors.Is(cause, errObjectDamaged):
		return verification.Unchecked(f, cause)
	case d.kind == "run":
		remedy = "restore that object from a backup of the store; otherwise delete the run"
	}
	return verification.Found(f, client.VerifyAtRisk, cause, remedy)
}

// checkObjects also checks the parts of uploaded repositories.
func (s *Store) checkObjects(ctx context.Context, objects []workspace.StoredObject, read bool) error {
	var errs []error
	for _, o := range objects {
		err := s.checkObject(ctx, o, read)
		if err == nil && strings.HasPrefix(o.Key, "uploads/") {
			err = s.checkParts(ctx, o.Key)
		}
		if errs = append(errs, err); ignore.Error(err, errObjectDamaged) != nil {
			break
		}
	}
	return errors.Join(errs...)
}

func (s *Store) checkParts(ctx context.Context, key string) error {
	ctx, cancel := context.WithTimeout(ctx, objectTimeout)
	defer cancel()
	m, err := s.Files.readManifest(ctx, key)
	if err != nil {
		return ignore.Error(ignore.Error(err, gitsource.ErrNoManifest), fault.InvalidInput)
	}
	for _, part := range m.Parts() {
		if err := s.checkObject(ctx, workspace.StoredObject{Key: path.Dir(key) + "/" + part}, false); err != nil {
			return err
		}
	}
	return nil
}

// readTimeout bounds the reading of one object.
const readTimeout = 30 * time.Minute

// checkObject does not use blob.Store.Verify, which trusts the checksum that the store has recorded.
func (s *Store) checkObject(ctx context.Context, o workspace.StoredObject, read bool) error {
	if s.Files.Store == nil {
		return fault.New(fault.ObjectStoreUnconfigured, "object %s", o.Key)
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	damaged := fmt.Errorf("object %s %w", o.Key, errObjectDamaged)
	content, info, err := s.Files.Store.Open(ctx, o.Key)
	if errors.Is(err, fault.NotFound) {
		_, err = s.Files.Store.Verify(ctx, blob.Object(o)) // fails if the whole bucket is missing
		return cmp.Or(err, fmt.Errorf("%w: %w", damaged, fault.NotFound))
	} else if err != nil {
		return err
	}
	defer content.Close()
	if o.Size != 0 && o.Size != uint64(info.Size) {
		return damaged
	}
	if !read || o.SHA256 == "" {
		return nil
	}
	sum := sha256.New()
	if _, err = io.Copy(sum, ctxio.Reader(ctx, content)); err == nil && hex.EncodeToString(sum.Sum(nil)) != o.SHA256 {
		return damaged
	}
	return err
}
