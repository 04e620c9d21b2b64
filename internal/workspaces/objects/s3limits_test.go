package objects_test

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/test/service"
)

func TestAGrantNeverChangesStoredBytes(t *testing.T) {
	const key, unread = "revisions/t/r/w/session.jsonl", "setups/t/unread"
	for name, c := range map[string]struct {
		limits  service.S3Limits
		headers int // of a grant with a digest
		again   int
	}{
		"enforces the condition": {service.S3Limits{}, 2, http.StatusPreconditionFailed},
		"rejects the checksum":   {service.S3Limits{Rejects: []string{"x-amz-checksum-sha256"}}, 1, http.StatusPreconditionFailed},
		"rejects the condition":  {service.S3Limits{Rejects: []string{"If-None-Match"}}, 1, http.StatusOK},
		"rejects both":           {service.S3Limits{Rejects: []string{"If-None-Match", "x-amz-checksum-sha256"}}, 0, http.StatusOK},
		"ignores the condition":  {service.S3Limits{IgnoresCondition: true}, 2, http.StatusOK},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server, ctx := service.S3WithLimits(t, "site", c.limits), t.Context()
			s, replica := openS3(t, s3Config(server.S3Config)), openS3(t, s3Config(server.S3Config))
			var mu sync.Mutex
			exclusive := false
			replica.Exclusive = func(ctx context.Context, _ string, do func(context.Context) error) error {
				mu.Lock()
				defer mu.Unlock()
				exclusive = true
				return do(ctx)
			}
			bound, err := s.GrantUpload(ctx, unread, digest("good"), time.Hour)
			if must(t, err); len(bound.Headers) != c.headers || bound.Key != unread {
				t.Errorf("the grant of %s has the headers %v", bound.Key, bound.Headers)
			}
			use(t, bound, "good", http.StatusOK)
			free, err := s.GrantUpload(ctx, key, "", time.Hour)
			must(t, err)
			use(t, free, "good", http.StatusOK)

			var readers sync.WaitGroup
			for range 4 {
				readers.Go(func() {
					if ok, err := replica.Verify(ctx, blob.Object{Key: key, Size: 4, SHA256: digest("good")}); !ok || err != nil {
						t.Errorf("verify: %t, %v", ok, err)
					}
				})
			}
			if readers.Wait(); c.again == http.StatusOK && !exclusive {
				t.Error("the upload was copied into place without the lock")
			}
			use(t, free, "evil", c.again)
			if ok, err := s.Verify(ctx, blob.Object{Key: key, Size: 4, SHA256: digest("evil")}); ok || err != nil {
				t.Errorf("verify other bytes: %t, %v", ok, err)
			}
			download, err := s.GrantDownload(ctx, key, time.Hour)
			if must(t, err); use(t, download, "", http.StatusOK) != "good" {
				t.Error("the grant has changed the object")
			}

			use(t, free, "evil", c.again)
			var listed []string
			must(t, s.List(ctx, "setups", func(key string, _ blob.Info) error { listed = append(listed, key); return nil }))
			must(t, errors.Join(s.Remove(ctx, key), s.Remove(ctx, unread)))
			if _, err := s.Stat(ctx, key); !errors.Is(err, fault.NotFound) || !slices.Equal(listed, []string{unread}) || len(server.Files(t)) > 0 {
				t.Errorf("after the removal: %v; listed %q, left %q", err, listed, server.Files(t))
			}
		})
	}
}
