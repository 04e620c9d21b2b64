package core

import (
	"cmp"
	"context"
	"errors"
	"io"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspace"
)

// FileStore reads and writes the objects of an ObjectStore directly. A missing object is fault.NotFound.
type FileStore interface {
	// PutObject stores body if it has o's size and digest.
	PutObject(ctx context.Context, o workspace.StoredObject, body io.Reader) error
	OpenObject(ctx context.Context, key string) (io.ReadSeekCloser, error)
	// TouchObject returns an object's size, and renews a modification time that is older than maxAge.
	TouchObject(ctx context.Context, key string, maxAge time.Duration) (int64, error)
	RemoveObject(ctx context.Context, key string) error
	WalkObjects(ctx context.Context, dir string, each func(key string, modified time.Time) error) error
}

// Files configures uploads, downloads and the removal of unused objects.
type Files struct {
	Store       FileStore     // the same store as Store.Objects; nil: there is none
	MaxUpload   int64         // bytes; 0: 2 GiB
	UploadGrace time.Duration // minimum retention of an unreferenced upload after its last use; 0: a day
}

func (f Files) grace() time.Duration { return cmp.Or(f.UploadGrace, 24*time.Hour) }

// touchAfter is how far an upload's modification time may lag behind its last use. In S3, renewing
// that time copies the object.
func (f Files) touchAfter() time.Duration { return f.grace() / 4 }

func uploadsOf(t workspace.TenantID) string { return "uploads/" + string(t) }

func (s *Store) uploadKey(t workspace.TenantID, sha256 string) (string, error) {
	switch _, valid := workspace.UploadDigest(workspace.UploadURL(sha256)); {
	case !valid:
		return "", fault.New(fault.InvalidInput, "upload %.80q: the name must be a SHA-256 in lowercase hex", sha256)
	case s.Files.Store == nil:
		return "", fault.New(fault.ObjectStoreUnconfigured, "upload %s", sha256)
	}
	return uploadsOf(t) + "/" + sha256, nil
}

// checkMember is a request that only needs the caller to be a member.
type checkMember struct{}

func (checkMember) access() access                          { return viewing }
func (checkMember) run(context.Context, *txn) (None, error) { return None{}, nil }

// Upload is a file that a member of a tenant uploaded.
type Upload struct {
	SHA256, URL string
	Size        int64
	Existed     bool
}

// PutUpload stores a file of the caller's tenant under its digest.
func (s *Store) PutUpload(ctx context.Context, by Caller, sha256 string, size int64, body io.Reader) (Upload, error) {
	if _, err := Ask(ctx, s, by, checkMember{}); err != nil {
		return Upload{}, err
	}
	key, err := s.uploadKey(by.Tenant, sha256)
	switch limit := cmp.Or(s.Files.MaxUpload, 2<<30); {
	case err != nil:
		return Upload{}, err
	case size <= 0:
		return Upload{}, fault.New(fault.InvalidInput, "upload %s: the request must have a body and a Content-Length", sha256)
	case size > limit:
		return Upload{}, fault.New(fault.ObjectTooLarge, "upload %s has %d bytes, and objects.max_upload_mib allows %d", sha256, size, limit)
	}
	_, err = s.touchUpload(ctx, by.Tenant, sha256)
	if err != nil && !errors.Is(err, fault.NotFound) {
		return Upload{}, err
	}
	u := Upload{SHA256: sha256, URL: workspace.UploadURL(sha256), Size: size, Existed: err == nil}
	return u, s.Files.Store.PutObject(ctx, workspace.StoredObject{Key: key, Size: uint64(size), SHA256: sha256}, body)
}

// CheckUpload returns the size of a file of the caller's tenant, or fault.NotFound. It renews the
// file's grace period, so call it before the transaction that stores a reference to the file.
func (s *Store) CheckUpload(ctx context.Context, by Caller, sha256 string) (size int64, _ error) {
	if _, err := Ask(ctx, s, by, checkMember{}); err != nil {
		return 0, err
	}
	return s.touchUpload(ctx, by.Tenant, sha256)
}

func (s *Store) touchUpload(ctx context.Context, t workspace.TenantID, sha256 string) (int64, error) {
	key, err := s.uploadKey(t, sha256)
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, objectTime)
	defer cancel()
	size, err := s.Files.Store.TouchObject(ctx, key, s.Files.touchAfter())
	if errors.Is(err, fault.NotFound) {
		err = &fault.Error{Code: fault.NotFound, Message: "the tenant has no upload " + sha256, Remedy: "upload the file with PUT /uploads/{sha256}"}
	}
	return size, err
}

// OpenUpload returns the content of a file of the caller's tenant.
func (s *Store) OpenUpload(ctx context.Context, by Caller, sha256 string) (io.ReadSeekCloser, error) {
	if _, err := s.CheckUpload(ctx, by, sha256); err != nil {
		return nil, err
	}
	return s.Files.Store.OpenObject(ctx, uploadsOf(by.Tenant)+"/"+sha256)
}

// GrantUploadedFile signs the download of a tenant's file, or fails with fault.NotFound.
func (s *Store) GrantUploadedFile(ctx context.Context, t workspace.TenantID, sha256 string) (workspace.Grant, error) {
	if _, err := s.touchUpload(ctx, t, sha256); err != nil {
		return workspace.Grant{}, err
	}
	g := Grants{download: workspace.StoredObject{Key: uploadsOf(t) + "/" + sha256}}
	if err := s.sign(ctx, &g); err != nil {
		return workspace.Grant{}, err
	}
	return g.List[0], nil
}
