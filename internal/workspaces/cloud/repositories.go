package cloud

import (
	"context"
	"errors"
	"path"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/workspaces/gitsource"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// recentUploads is how many uploads of one repository are offered for a client to build on.
const recentUploads = 8

// repositoriesOf returns the directory that holds a marker KEY/DIGEST for each key of a recently used
// manifest. Markers only save transfers; nothing is lost without them.
func repositoriesOf(t workspace.TenantID) string { return uploadsOf(t) + "/repositories" }

func (f Files) readManifest(ctx context.Context, key string) (*gitsource.Manifest, error) {
	content, _, err := f.Store.Open(ctx, key)
	if err != nil {
		return nil, err
	}
	defer content.Close()
	return gitsource.ReadManifest(content)
}

// useUpload is [Store.CheckUpload] for a file that a request refers to. If that is the manifest of a
// repository, it also checks the parts and offers them to later uploads.
func (s *Store) useUpload(ctx context.Context, caller Caller, digest string) error {
	if _, err := s.CheckUpload(ctx, caller, digest); err != nil {
		return err
	}
	m, err := s.Files.readManifest(ctx, uploadsOf(caller.Tenant)+"/"+digest)
	if errors.Is(err, gitsource.ErrNoManifest) {
		return nil
	} else if err != nil {
		return err
	}
	manifest, err := s.findUpload(ctx, caller.Tenant, digest)
	if err != nil {
		return err
	}
	if time.Since(manifest.modified) < s.Files.grace() {
		m.LFS = nil // there can be many, and no running collection considers this manifest unused
	}
	for _, digest := range m.Parts() {
		part, err := s.findUpload(ctx, caller.Tenant, digest)
		if err == nil {
			err = s.Files.markUsed(ctx, part.key, part.modified)
		}
		if err != nil {
			return err
		}
	}
	for _, key := range m.Keys {
		if err := s.offer(ctx, path.Join(repositoriesOf(caller.Tenant), key), digest); err != nil && s.Log != nil {
			s.Log.WarnContext(ctx, "failed to record an upload for reuse", "error", err)
		}
	}
	return nil
}

// offer makes digest the newest marker in dir, and removes the oldest.
func (s *Store) offer(ctx context.Context, dir, digest string) error {
	f := s.Files
	if err := f.touch(ctx, dir+"/"+digest); err != nil {
		return err
	}
	markers, err := f.newestFirst(ctx, dir)
	if err != nil || len(markers) <= recentUploads {
		return err
	}
	if err := s.guard().CheckDelete(ctx); err != nil {
		return ignore.Error(err, fault.DeletionSuspended)
	}
	for _, key := range markers[recentUploads:] {
		err = errors.Join(err, f.Store.Remove(ctx, key))
	}
	return err
}

func (f Files) newestFirst(ctx context.Context, dir string) (keys []string, err error) {
	times := map[string]time.Time{}
	err = f.Store.List(ctx, dir, func(key string, info blob.Info) error {
		keys, times[key] = append(keys, key), info.Modified
		return nil
	})
	slices.SortStableFunc(keys, func(a, b string) int { return times[b].Compare(times[a]) })
	return keys, err
}

// ListRepositoryUploads returns the recently used manifests of the caller's tenant that have a key, newest first.
func (s *Store) ListRepositoryUploads(ctx context.Context, caller Caller, key string) (uploads []Upload, _ error) {
	switch _, err := DoRequest(ctx, s, caller, checkMember{}); {
	case err != nil:
		return nil, err
	case !gitsource.IsDigest(key):
		return nil, fault.New(fault.InvalidInput, "repository key %.80q: must be a SHA-256 in lowercase hex", key)
	case s.Files.Store == nil:
		return nil, fault.New(fault.ObjectStoreUnconfigured, "list a repository's uploads")
	}
	markers, err := s.Files.newestFirst(ctx, path.Join(repositoriesOf(caller.Tenant), key))
	if err != nil {
		return nil, err
	}
	for _, marker := range markers {
		digest := path.Base(marker)
		if u, err := s.findUpload(ctx, caller.Tenant, digest); err == nil {
			uploads = append(uploads, Upload{SHA256: digest, URL: workspace.UploadURL(digest), Size: u.size})
		} else if !errors.Is(err, fault.NotFound) {
			return nil, err
		}
	}
	return uploads, nil
}
