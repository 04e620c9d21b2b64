package blob

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"io"
	"math"
	"net/http"
	"os"
	"path"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/paddock-dev/paddock/internal/fault"
)

// MaxPresign is the longest lifetime that an S3 signature allows for a presigned URL.
const MaxPresign = 7 * 24 * time.Hour

const (
	requestTimeout = 30 * time.Second // for calls that transfer no object data
	maxTries       = 4
)

// S3 stores each key as an object in one bucket. It is safe for concurrent use.
type S3 struct {
	client         *minio.Client
	transport      http.RoundTripper // of client
	bucket, prefix string
	ns             Namespace
}

// In returns the store of another namespace in the same bucket. Both share their connections.
func (s *S3) In(ns Namespace) *S3 {
	other := *s
	other.ns = ns
	return &other
}

// Backend returns "s3".
func (s *S3) Backend() string { return "s3" }

// Location returns the name of key's object in the bucket.
func (s *S3) Location(key string) string { return path.Join(s.prefix, key) }

// Put stores body, which must have o's size and digest, and replaces any object at its key.
// It sends one request, so the limit is S3's 5 GiB.
func (s *S3) Put(ctx context.Context, o Object, body io.Reader) error {
	size := int64(o.Size) // the caller limits it
	return s.spool(ctx, o.Key, o.SHA256, func(w io.Writer) error {
		_, err := io.Copy(w, newCheckedBody(body, size, size, o.SHA256))
		return err
	})
}

// PutFile uploads file as key and removes the file. The object appears atomically.
func (s *S3) PutFile(ctx context.Context, key, file string) error {
	if err := s.Copy(ctx, key, file); err != nil {
		return err
	}
	if err := os.Remove(file); err != nil {
		return fault.Wrap(s.ns.Unavailable, err, "%s %s: remove the local file after the upload", s.ns.Noun, key)
	}
	return nil
}

// Copy is like PutFile, but keeps the file.
func (s *S3) Copy(ctx context.Context, key, file string) error {
	if err := s.ns.check(key); err != nil {
		return err
	}
	return s.wrapError(retry(ctx, func() error {
		_, err := s.client.FPutObject(ctx, s.bucket, s.Location(key), file, minio.PutObjectOptions{ContentType: "application/octet-stream"})
		return err
	}), key)
}

// Stat returns the metadata of key.
func (s *S3) Stat(ctx context.Context, key string) (Info, error) {
	o, err := s.stat(ctx, key)
	return Info{Size: o.Size, Modified: o.LastModified}, err
}

func (s *S3) stat(ctx context.Context, key string) (minio.ObjectInfo, error) {
	if err := s.ns.check(key); err != nil {
		return minio.ObjectInfo{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	o, err := s.head(ctx, key)
	if err != nil && isMissing(err) {
		// A HEAD has no body: the bucket itself may be what is missing.
		if err := s.checkBucket(ctx); err != nil {
			return o, err
		}
	}
	return o, s.wrapError(err, key)
}

func isMissing(err error) bool {
	var e minio.ErrorResponse
	return errors.As(err, &e) && e.StatusCode == http.StatusNotFound && e.Code == minio.NoSuchKey
}

// wrapError adds a fault code that distinguishes a missing key from an unavailable store.
func (s *S3) wrapError(err error, key string) error {
	return s.ns.wrap(withReason(err), isMissing(err), key, "bucket "+s.bucket)
}

// Remove removes key if it exists.
func (s *S3) Remove(ctx context.Context, key string) error {
	if err := s.ns.check(key); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	err := retry(ctx, func() error {
		return s.client.RemoveObject(ctx, s.bucket, s.Location(key), minio.RemoveObjectOptions{})
	})
	if err != nil && !isMissing(err) {
		return s.wrapError(err, key)
	}
	return nil
}

// Free returns math.MaxInt64, because S3 does not report available space.
func (s *S3) Free(context.Context) (int64, error) { return math.MaxInt64, nil }

// List calls each for the keys below dir, or for those without a slash if dir is empty.
func (s *S3) List(ctx context.Context, dir string, each func(key string, i Info) error) error {
	dir, prefix, err := s.ns.listed(dir)
	if err != nil {
		return err
	}
	options := minio.ListObjectsOptions{Prefix: s.listPrefix() + prefix}
	if dir != "" {
		options.Prefix, options.Recursive = s.Location(dir)+"/", true
	}
	var stopped error
	for more := true; more; {
		err := retry(ctx, func() error {
			from := options.StartAfter
			for o := range s.client.ListObjectsIter(ctx, s.bucket, options) {
				if isBusy(o.Err) && options.StartAfter != from {
					return nil // after progress, the time for retries starts again
				} else if o.Err != nil {
					return o.Err
				}
				if key := strings.TrimPrefix(o.Key, s.listPrefix()); s.ns.check(key) == nil {
					if options.StartAfter, stopped = o.Key, each(key, Info{Size: o.Size, Modified: o.LastModified}); stopped != nil {
						break
					}
				}
			}
			more = false
			return nil
		})
		if err != nil {
			return s.wrapError(err, options.Prefix)
		}
	}
	return cmp.Or(stopped, ctx.Err())
}

// verifyTimeout bounds the reading of one object.
const verifyTimeout = 5 * time.Minute

// Verify reports whether the object exists with the given size and digest. An error means that the result
// is unknown. It reads the content only if the store did not record its SHA-256 at upload.
func (s *S3) Verify(ctx context.Context, o Object) (bool, error) {
	if err := s.ns.check(o.Key); err != nil {
		return false, err
	}
	ctx, cancel := context.WithTimeout(ctx, verifyTimeout)
	defer cancel()
	// Unlike a HEAD, a GET distinguishes a missing key from a missing bucket.
	body, info, err := s.get(ctx, o.Key, minio.GetObjectOptions{Checksum: true})
	if isMissing(err) {
		return false, nil
	}
	if err != nil {
		return false, s.wrapError(err, o.Key)
	}
	defer body.Close()
	if info.Size >= 0 && uint64(info.Size) != o.Size {
		return false, nil
	}
	if sum, err := base64.StdEncoding.DecodeString(info.ChecksumSHA256); err == nil && len(sum) == sha256.Size && info.Size >= 0 {
		return hex.EncodeToString(sum) == o.SHA256, nil
	}
	digest := sha256.New()
	n, err := io.Copy(digest, body)
	if err != nil {
		return false, s.wrapError(err, o.Key)
	}
	return uint64(n) == o.Size && hex.EncodeToString(digest.Sum(nil)) == o.SHA256, nil
}

// AbortUploads aborts the incomplete multipart uploads that started before the given time and whose keys
// match, and returns their number. The server would otherwise keep their parts forever. It does nothing without
// the permission to list uploads, which no policy can limit to a prefix.
func (s *S3) AbortUploads(ctx context.Context, before time.Time, match func(key string) bool) (aborted int, err error) {
	err = retry(ctx, func() error {
		n, err := s.abortUploads(ctx, before, match)
		aborted += n
		return err
	})
	return aborted, err
}

func (s *S3) abortUploads(ctx context.Context, before time.Time, match func(key string) bool) (int, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // stops the listing on an early return
	prefix, aborted := s.listPrefix(), 0
	core := minio.Core{Client: s.client}
	for u := range s.client.ListIncompleteUploads(ctx, s.bucket, prefix, true) {
		if isDenied(u.Err) {
			return aborted, nil
		} else if u.Err != nil {
			return aborted, s.wrapError(u.Err, prefix)
		}
		key := strings.TrimPrefix(u.Key, prefix)
		if s.ns.check(key) != nil || !match(key) || !u.Initiated.Before(before) {
			continue
		}
		if u.Initiated.IsZero() { // SeaweedFS dates only the parts
			list, err := core.ListObjectParts(ctx, s.bucket, u.Key, u.UploadID, 0, 1)
			if err != nil && !isNoUpload(err) {
				return aborted, s.wrapError(err, key)
			}
			if parts := list.ObjectParts; len(parts) == 0 || parts[0].LastModified.IsZero() || !parts[0].LastModified.Before(before) {
				continue
			}
		}
		if err := core.AbortMultipartUpload(ctx, s.bucket, u.Key, u.UploadID); err != nil && !isNoUpload(err) {
			return aborted, s.wrapError(err, key)
		}
		aborted++
	}
	return aborted, ctx.Err()
}

// isNoUpload reports whether err means that an upload was already completed or aborted.
func isNoUpload(err error) bool {
	var e minio.ErrorResponse
	return errors.As(err, &e) && e.Code == minio.NoSuchUpload
}

// listPrefix returns the common prefix of the store's object names.
func (s *S3) listPrefix() string {
	if s.prefix == "" {
		return ""
	}
	return strings.TrimRight(s.prefix, "/") + "/"
}

// Presign returns the URL of a signed GET of key.
func (s *S3) Presign(ctx context.Context, key string, ttl time.Duration) (string, error) {
	link, _, err := s.Sign(ctx, http.MethodGet, key, nil, ttl)
	return link, err
}

// Sign returns a URL for a request with the given method and headers that needs no credentials. ttl
// is 1s to MaxPresign. The URL is a bearer secret: never store or log it.
func (s *S3) Sign(ctx context.Context, method, key string, headers map[string]string, ttl time.Duration) (link string, expires time.Time, _ error) {
	if err := s.ns.check(key); err != nil {
		return "", time.Time{}, err
	}
	if ttl < time.Second || ttl > MaxPresign {
		return "", time.Time{}, fault.New(fault.InvalidInput, "link lifetime %s: must be 1s to %s", ttl, MaxPresign)
	}
	signed := http.Header{}
	for name, value := range headers {
		signed.Set(name, value)
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout) // without a configured region, signing asks for it
	defer cancel()
	// Signatures use whole seconds. Round down so that Expires is never too late.
	expires = time.Now().Truncate(time.Second).Add(ttl.Truncate(time.Second))
	creds, err := s.client.GetCreds()
	if err != nil {
		return "", time.Time{}, s.wrapError(err, key)
	}
	if end := creds.Expiration; !end.IsZero() && end.Before(expires) {
		expires = end // a URL expires with the temporary credentials that signed it
	}
	u, err := s.client.PresignHeader(ctx, method, s.bucket, s.Location(key), ttl, nil, signed)
	if err != nil {
		return "", time.Time{}, s.wrapError(err, key)
	}
	return u.String(), expires, nil
}
