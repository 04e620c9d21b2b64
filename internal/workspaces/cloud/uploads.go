package cloud

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// Files configures uploads, downloads and the removal of unused objects.
type Files struct {
	Store       blob.Store    // the same store as Store.Objects; nil: there is none
	MaxUpload   int64         // bytes; 0: 2 GiB
	UploadGrace time.Duration // minimum retention of an unreferenced upload after its last use; 0: a day
	// KeepPluginRuns retains the objects of a deleted run whose agent is a selected plugin. Other
	// programs may read those from S3 by their keys.
	KeepPluginRuns bool
}

func (f Files) grace() time.Duration { return cmp.Or(f.UploadGrace, 24*time.Hour) }

// markAfter is how far an upload's recorded use may lag behind its last one, which saves writes.
func (f Files) markAfter() time.Duration { return f.grace() / 4 }

// usedSuffix names the marker whose modification time is an upload's last use. S3 cannot renew the
// modification time of the upload itself.
const usedSuffix = ".used"

// lastUse returns when the upload at key, modified at the given time, was last used.
func (f Files) lastUse(ctx context.Context, key string, modified time.Time) (time.Time, error) {
	marker, err := f.Store.Stat(ctx, key+usedSuffix)
	if errors.Is(err, fault.NotFound) || err == nil && marker.Modified.Before(modified) {
		return modified, nil
	}
	return marker.Modified, err
}

// markUsed records a use of the upload at key.
func (f Files) markUsed(ctx context.Context, key string, modified time.Time) error {
	used, err := f.lastUse(ctx, key, modified)
	if err != nil || time.Since(used) <= f.markAfter() {
		return err
	}
	return f.touch(ctx, key+usedSuffix)
}

// touch writes a marker, an object of which only the key and the modification time matter.
func (f Files) touch(ctx context.Context, key string) error {
	const content = "\n"
	sum := sha256.Sum256([]byte(content))
	marker := blob.Object{Key: key, Size: uint64(len(content)), SHA256: hex.EncodeToString(sum[:])}
	return f.Store.Put(ctx, marker, strings.NewReader(content))
}

func uploadsOf(t workspace.TenantID) string { return "uploads/" + string(t) }

func (s *Store) uploadKey(t workspace.TenantID, digest string) (string, error) {
	switch _, valid := workspace.UploadDigest(workspace.UploadURL(digest)); {
	case !valid:
		return "", fault.New(fault.InvalidInput, "upload %.80q: the name must be a SHA-256 in lowercase hex", digest)
	case s.Files.Store == nil:
		return "", fault.New(fault.ObjectStoreUnconfigured, "upload %s", digest)
	}
	return uploadsOf(t) + "/" + digest, nil
}

// checkMember is a request that only needs the caller to be a member.
type checkMember struct{}

func (checkMember) access() access                          { return accessRead }
func (checkMember) run(context.Context, *txn) (None, error) { return None{}, nil }

// Upload is a file that a member of a tenant uploaded.
type Upload struct {
	SHA256, URL string
	Size        int64
	Existed     bool
}

// PutUpload stores a file of the caller's tenant under its digest.
func (s *Store) PutUpload(ctx context.Context, caller Caller, digest string, size int64, body io.Reader) (Upload, error) {
	if _, err := DoRequest(ctx, s, caller, checkMember{}); err != nil {
		return Upload{}, err
	}
	key, err := s.uploadKey(caller.Tenant, digest)
	switch limit := cmp.Or(s.Files.MaxUpload, 2<<30); {
	case err != nil:
		return Upload{}, err
	case size <= 0:
		return Upload{}, fault.New(fault.InvalidInput, "upload %s: the request must have a body and a Content-Length", digest)
	case size > limit:
		return Upload{}, fault.New(fault.ObjectTooLarge, "upload %s has %d bytes, and objects.max_upload_mib allows %d", digest, size, limit)
	}
	stored, err := s.findUpload(ctx, caller.Tenant, digest)
	if err != nil && !errors.Is(err, fault.NotFound) {
		return Upload{}, err
	}
	if err == nil && stored.size != size { // the request is wrong or the stored file is damaged
		if intact, err := s.Files.Store.Verify(ctx, blob.Object{Key: key, Size: uint64(stored.size), SHA256: digest}); err != nil {
			return Upload{}, err
		} else if intact {
			return Upload{}, fault.New(fault.ChecksumMismatch, "upload %s has %d bytes, but the request has %d", digest, stored.size, size)
		}
	}
	u := Upload{SHA256: digest, URL: workspace.UploadURL(digest), Size: size, Existed: err == nil}
	return u, s.putWithinQuota(ctx, caller.Tenant, blob.Object{Key: key, Size: uint64(size), SHA256: digest}, u.Existed, body)
}

// CheckUpload returns the size of a file of the caller's tenant, or fault.NotFound. It renews the
// file's grace period, so call it before the transaction that stores a reference to the file.
func (s *Store) CheckUpload(ctx context.Context, caller Caller, digest string) (size int64, _ error) {
	if _, err := DoRequest(ctx, s, caller, checkMember{}); err != nil {
		return 0, err
	}
	u, err := s.findUpload(ctx, caller.Tenant, digest)
	if err != nil {
		return 0, err
	}
	return u.size, s.Files.markUsed(ctx, u.key, u.modified)
}

type storedUpload struct {
	key      string
	size     int64
	modified time.Time
}

func (s *Store) findUpload(ctx context.Context, t workspace.TenantID, digest string) (u storedUpload, err error) {
	if u.key, err = s.uploadKey(t, digest); err != nil {
		return u, err
	}
	info, err := s.Files.Store.Stat(ctx, u.key)
	if u.size, u.modified = info.Size, info.Modified; errors.Is(err, fault.NotFound) {
		err = &fault.Error{Code: fault.NotFound, Message: "the tenant has no upload " + digest, Remedy: "upload the file with PUT /uploads/{sha256}"}
	}
	return u, err
}

// OpenUpload returns the content of a file of the caller's tenant.
func (s *Store) OpenUpload(ctx context.Context, caller Caller, digest string) (io.ReadSeekCloser, error) {
	if _, err := DoRequest(ctx, s, caller, checkMember{}); err != nil {
		return nil, err
	}
	u, err := s.findUpload(ctx, caller.Tenant, digest)
	if err != nil {
		return nil, err
	}
	content, _, err := s.Files.Store.Open(ctx, u.key)
	return content, err
}

// GrantUploadedFile signs the download of a tenant's file, or fails with fault.NotFound.
func (s *Store) GrantUploadedFile(ctx context.Context, t workspace.TenantID, digest string) (workspace.Grant, error) {
	u, err := s.findUpload(ctx, t, digest)
	if err != nil {
		return workspace.Grant{}, err
	}
	g := Grants{download: workspace.StoredObject{Key: u.key}}
	if err := s.sign(ctx, &g); err != nil {
		return workspace.Grant{}, err
	}
	return g.List[0], nil
}
