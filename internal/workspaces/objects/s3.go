package objects

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

const (
	// stagedSuffix follows the key in a grant for a store that does not enforce If-None-Match. The first read of the
	// key copies that object into place, where no grant can change it.
	stagedSuffix = ".staged"
	// detectTimeout leaves a call for grants time to respond if the store hangs.
	detectTimeout = 4 * time.Second
)

// S3 is the object store in a bucket. Its grants are presigned URLs.
type S3 struct {
	blob.Store
	// Exclusive, if set, runs do while no other cloud role does for the same key.
	Exclusive func(ctx context.Context, key string, do func(context.Context) error) error

	bucket, signer *blob.S3
	support        atomic.Pointer[blob.PutSupport]
	detecting      singleflight.Group
}

// NewS3 returns the store in c's bucket, without contacting it.
func NewS3(c config.S3) (*S3, error) {
	bucket, err := blob.NewS3(c, namespace)
	if err != nil {
		return nil, err
	}
	signing := namespace
	signing.Unavailable = fault.StoreUnavailable // the released code of a failure to sign
	return &S3{Store: bucket, bucket: bucket, signer: bucket.In(signing)}, nil
}

// GrantUpload signs a PUT that creates key and cannot overwrite it. Unless sha256hex is empty, a store that checks
// digests accepts only content with that one. A bad key, digest or ttl (1s to blob.MaxPresign) is fault.InvalidInput.
func (s *S3) GrantUpload(ctx context.Context, key, sha256hex string, ttl time.Duration) (none workspace.Grant, _ error) {
	sum, err := parseChecksum(key, sha256hex)
	if err = errors.Join(err, checkKey(key)); err != nil {
		return none, err
	}
	support := s.putSupport(ctx)
	target := key
	if !support.Enforced {
		target += stagedSuffix
	}
	return s.grant(ctx, http.MethodPut, key, target, support.Headers(sum), ttl)
}

// putSupport tries the store once. While that fails, it assumes that the store accepts all headers and ignores them.
func (s *S3) putSupport(ctx context.Context) blob.PutSupport {
	if known := s.support.Load(); known != nil {
		return *known
	}
	detected := s.detecting.DoChan("", func() (any, error) {
		support, err := s.bucket.DetectPutSupport(context.WithoutCancel(ctx))
		if err == nil {
			s.support.Store(&support)
		}
		return support, err
	})
	select {
	case result := <-detected:
		if result.Err == nil {
			return result.Val.(blob.PutSupport)
		}
	case <-time.After(detectTimeout):
	case <-ctx.Done():
	}
	return blob.PutSupport{Condition: true, Checksum: true}
}

// GrantDownload signs a GET of key, which need not exist. It fails like GrantUpload.
func (s *S3) GrantDownload(ctx context.Context, key string, ttl time.Duration) (workspace.Grant, error) {
	return s.grant(ctx, http.MethodGet, key, key, nil, ttl)
}

func (s *S3) grant(ctx context.Context, method, key, target string, headers map[string]string, ttl time.Duration) (workspace.Grant, error) {
	link, expires, err := s.signer.Sign(ctx, method, target, headers, ttl)
	if err != nil {
		return workspace.Grant{}, err
	}
	return workspace.Grant{Key: key, URL: link, Method: method, Headers: headers, Expires: expires}, nil
}

// reading calls read, which reports whether it found key. If not, it promotes any staged upload and reads again, even
// if there was none, because another process may just have promoted it.
func (s *S3) reading(ctx context.Context, key string, read func() (found bool, _ error)) error {
	found, err := read()
	if found || err != nil && !errors.Is(err, fault.NotFound) {
		return err
	}
	if err := s.promote(ctx, key); err != nil {
		return err
	}
	_, err = read()
	return err
}

// promote takes a lock, because a slower copy of a later upload would otherwise replace bytes that were verified.
func (s *S3) promote(ctx context.Context, key string) error {
	do := func(ctx context.Context) error { return s.bucket.Promote(ctx, key+stagedSuffix, key) }
	if known := s.support.Load(); s.Exclusive == nil || known != nil && known.Enforced {
		return do(ctx)
	}
	return s.Exclusive(ctx, key, do)
}

// Stat returns the metadata of key.
func (s *S3) Stat(ctx context.Context, key string) (info blob.Info, err error) {
	err = s.reading(ctx, key, func() (bool, error) {
		info, err = s.bucket.Stat(ctx, key)
		return err == nil, err
	})
	return info, err
}

// Open returns the data at key, which the caller must close.
func (s *S3) Open(ctx context.Context, key string) (data io.ReadSeekCloser, info blob.Info, err error) {
	err = s.reading(ctx, key, func() (bool, error) {
		data, info, err = s.bucket.Open(ctx, key)
		return err == nil, err
	})
	return data, info, err
}

// Verify reports whether o exists with its size and digest. After an error, that is unknown.
func (s *S3) Verify(ctx context.Context, o blob.Object) (ok bool, err error) {
	err = s.reading(ctx, o.Key, func() (bool, error) {
		ok, err = s.bucket.Verify(ctx, o)
		return ok, err
	})
	return ok, err
}

// List calls each for the keys below dir. It lists a staged upload under its key, which can thus appear twice.
func (s *S3) List(ctx context.Context, dir string, each func(key string, i blob.Info) error) error {
	return s.bucket.List(ctx, dir, func(key string, i blob.Info) error { return each(strings.TrimSuffix(key, stagedSuffix), i) })
}

// Remove removes key and its staged upload, if they exist.
func (s *S3) Remove(ctx context.Context, key string) error {
	staged, err := s.bucket.Has(ctx, key+stagedSuffix) // a versioned bucket would record the delete of a missing key
	if staged {
		err = s.bucket.Remove(ctx, key+stagedSuffix)
	}
	if err != nil {
		return err
	}
	return s.bucket.Remove(ctx, key)
}
