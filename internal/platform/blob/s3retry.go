package blob

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
)

// retryWindow is how long a request is repeated while the store is busy. It is below requestTimeout.
const retryWindow = 20 * time.Second

// throttlingCodes may come with a status other than 429 or 503.
var throttlingCodes = []string{"SlowDown", "Throttling", "ThrottlingException", "RequestLimitExceeded", "RequestThrottled", "RequestTimeout"}

// ErrThrottled is the cause of a failure of SetOwner that the store's rate limit explains.
var ErrThrottled = errors.New("the write was throttled")

func isThrottled(err error) bool {
	e, ok := errors.AsType[minio.ErrorResponse](err)
	return ok && (e.StatusCode == http.StatusTooManyRequests || slices.Contains(throttlingCodes, e.Code))
}

// isBusy reports whether the store has responded with throttling or with a temporary error of its own.
func isBusy(err error) bool {
	e, ok := errors.AsType[minio.ErrorResponse](err)
	if !ok || e.StatusCode == http.StatusNotImplemented || e.StatusCode == http.StatusInsufficientStorage {
		return false
	}
	return e.StatusCode >= 500 || e.StatusCode == http.StatusRequestTimeout || isThrottled(err)
}

// retry repeats a request while the store is busy. The library's own few tries cover lost connections.
func retry(ctx context.Context, request func() error) error { return retryIf(ctx, isBusy, request) }

func retryIf(ctx context.Context, temporary func(error) bool, request func() error) error {
	err := request()
	for since, delays := time.Now(), backoff.New(100*time.Millisecond, 2*time.Second); temporary(err) && time.Since(since) < retryWindow; {
		next := delays.Wait(ctx)
		if next == nil {
			next = request()
		}
		if errors.Is(next, context.DeadlineExceeded) {
			break // the store's response says more
		}
		err = next
	}
	return err
}

var errNoResponse = fmt.Errorf("the store did not respond in time: %w", context.DeadlineExceeded)

// withReason adds the status and the code of the store's response, which the library's text omits. It replaces the text
// of a timeout, which would only quote a URL.
func withReason(err error) error {
	if _, coded := errors.AsType[*fault.Error](err); !coded && errors.Is(err, context.DeadlineExceeded) {
		return errNoResponse
	}
	e, ok := errors.AsType[minio.ErrorResponse](err)
	if !ok || e.StatusCode == 0 {
		return err
	}
	code := strings.TrimPrefix(e.Code, strconv.Itoa(e.StatusCode)+" ")
	return fmt.Errorf("the store responded %d %s: %w", e.StatusCode, fault.Clip(code, 100), err)
}

// explain replaces the refusal of a HEAD, which has no body and so no reason, with that of a GET.
func (s *S3) explain(ctx context.Context, key string, refusal error) error {
	status := minio.ToErrorResponse(refusal).StatusCode
	if status == 0 || status == http.StatusNotFound {
		return refusal
	}
	body, _, _, err := minio.Core{Client: s.client}.GetObject(ctx, s.bucket, s.Location(key), minio.GetObjectOptions{})
	if err == nil {
		_ = body.Close() // it was not read
	} else if minio.ToErrorResponse(err).StatusCode == status {
		return err
	}
	return refusal
}

func (s *S3) head(ctx context.Context, key string) (info minio.ObjectInfo, err error) {
	err = retry(ctx, func() (err error) {
		info, err = s.client.StatObject(ctx, s.bucket, s.Location(key), minio.StatObjectOptions{})
		return err
	})
	return info, s.orMissing(ctx, key, s.explain(ctx, key, err))
}

// isListed reports whether a listing shows key. Unlike HeadBucket, it works with a policy that is limited to the prefix.
func (s *S3) isListed(ctx context.Context, key string) (listed bool, err error) {
	err = retry(ctx, func() error {
		for o := range s.client.ListObjectsIter(ctx, s.bucket, minio.ListObjectsOptions{Prefix: s.Location(key), MaxKeys: 1, Recursive: true}) {
			listed = o.Key == s.Location(key)
			return o.Err
		}
		return ctx.Err()
	})
	return listed, err
}

// checkBucket fails unless the bucket exists.
func (s *S3) checkBucket(ctx context.Context) error {
	_, err := s.isListed(ctx, s.ns.ownerKey())
	switch {
	case err == nil, errors.Is(ctx.Err(), context.Canceled):
		return err
	case minio.ToErrorResponse(err).Code == minio.NoSuchBucket:
		return fault.New(s.ns.Unavailable, "bucket %s does not exist", s.bucket)
	}
	return fault.Wrap(s.ns.Unavailable, withReason(err), "bucket %s", s.bucket)
}

func isDenied(err error) bool {
	e, ok := errors.AsType[minio.ErrorResponse](err)
	return ok && e.Code == minio.AccessDenied
}

// orMissing turns the denial of a read into NoSuchKey if a listing lacks the key. Some stores admit that a key
// is missing only to those who may list the whole bucket.
func (s *S3) orMissing(ctx context.Context, key string, err error) error {
	if !isDenied(err) {
		return err
	}
	if listed, unknown := s.isListed(ctx, key); listed || unknown != nil {
		return err
	}
	return minio.ErrorResponse{StatusCode: http.StatusNotFound, Code: minio.NoSuchKey}
}
