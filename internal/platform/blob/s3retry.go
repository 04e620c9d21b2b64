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

// isBusy reports whether the store has responded with throttling or with a temporary error of its own.
func isBusy(err error) bool {
	e, ok := errors.AsType[minio.ErrorResponse](err)
	if !ok || e.StatusCode == http.StatusNotImplemented || e.StatusCode == http.StatusInsufficientStorage {
		return false
	}
	return e.StatusCode >= 500 || e.StatusCode == http.StatusTooManyRequests || e.StatusCode == http.StatusRequestTimeout || slices.Contains(throttlingCodes, e.Code)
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

// withReason adds the status and the code of the store's response, which the library's text omits.
func withReason(err error) error {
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
	return info, s.explain(ctx, key, err)
}

func (s *S3) bucketExists(ctx context.Context) (exists bool, err error) {
	err = retry(ctx, func() (err error) {
		exists, err = s.client.BucketExists(ctx, s.bucket)
		return err
	})
	return exists, withReason(s.explain(ctx, s.ns.ownerKey(), err))
}
