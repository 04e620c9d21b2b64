package blob_test

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/test/service"
)

func errorOf[T any](_ T, err error) error { return err }

const hangs = 0

// eachCall runs every kind of request behind a proxy of its own, which refuses the first ones.
// With the status hangs, it never answers them.
func eachCall(t *testing.T, refusals int64, status int, code string, check func(name string, err error)) {
	c, body := s3Config(service.S3(t)), strings.Repeat("data", 1<<18)
	put(t, openS3(t, c), "k", "data")
	server, err := url.Parse(c.Endpoint)
	if err != nil {
		t.Fatal(err)
	}
	object, file := blob.Object{Key: "new", Size: uint64(len(body)), SHA256: fmt.Sprintf("%x", sha256.Sum256([]byte(body)))}, write(t, body)
	var calls sync.WaitGroup
	for name, call := range map[string]func(context.Context, *blob.S3) error{
		"Put": func(ctx context.Context, s *blob.S3) error {
			return s.Put(ctx, object, io.MultiReader(strings.NewReader(body)))
		},
		"Copy":     func(ctx context.Context, s *blob.S3) error { return s.Copy(ctx, "file", file) },
		"Set":      func(ctx context.Context, s *blob.S3) error { return s.Set(ctx, "empty", nil) },
		"SetOwner": func(ctx context.Context, s *blob.S3) error { return s.SetOwner(ctx, "", []byte("{}")) },
		"Remove":   func(ctx context.Context, s *blob.S3) error { return s.Remove(ctx, "absent") },
		"Has":      func(ctx context.Context, s *blob.S3) error { return errorOf(s.Has(ctx, "k")) },
		"Stat":     func(ctx context.Context, s *blob.S3) error { return errorOf(s.Stat(ctx, "k")) },
		"Identity": func(ctx context.Context, s *blob.S3) error { return errorOf(s.Identity(ctx)) },
		"Verify":   func(ctx context.Context, s *blob.S3) error { return errorOf(s.Verify(ctx, blob.Object{Key: "k"})) },
		"List": func(ctx context.Context, s *blob.S3) error {
			return s.List(ctx, "", func(string, blob.Info) error { return nil })
		},
		"Read": func(ctx context.Context, s *blob.S3) error {
			r, _, err := s.Open(ctx, "k")
			if err != nil {
				return err
			}
			return errors.Join(errorOf(r.Read(nil)), r.Close())
		},
	} {
		var seen atomic.Int64
		proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if name == "Read" && r.Method == http.MethodHead || seen.Add(1) > refusals {
				httputil.NewSingleHostReverseProxy(server).ServeHTTP(w, r)
				return
			}
			_, _ = io.Copy(io.Discard, r.Body)
			if status == hangs {
				<-r.Context().Done()
				return
			}
			w.WriteHeader(status)
			fmt.Fprintf(w, "<Error><Code>%s</Code><Message>its reason</Message></Error>", code)
		}))
		t.Cleanup(proxy.Close)
		c.Endpoint = proxy.URL
		s := openS3(t, c)
		calls.Go(func() {
			ctx := t.Context()
			if status == hangs { // The store's own limit would take 30 seconds.
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, 200*time.Millisecond)
				defer cancel()
			}
			check(name, call(ctx, s))
		})
	}
	calls.Wait()
}

func TestThrottlingIsRetried(t *testing.T) {
	eachCall(t, 5, http.StatusServiceUnavailable, "SlowDown", func(name string, err error) {
		if name == "SetOwner" && !errors.Is(err, blob.ErrThrottled) || name != "SetOwner" && err != nil {
			t.Errorf("%s: %v", name, err)
		}
	})
}

func TestRefusalsHaveTheirReason(t *testing.T) {
	eachCall(t, 100, http.StatusForbidden, "InvalidObjectState", func(name string, err error) {
		if !errors.Is(err, fault.StoreUnavailable) || !strings.Contains(err.Error(), "403 InvalidObjectState: its reason") {
			t.Errorf("%s: %v", name, err)
		}
	})
}

func TestStoreThatHangsIsUnavailable(t *testing.T) {
	eachCall(t, 100, hangs, "", func(name string, err error) {
		if fault.Of(err) != fault.StoreUnavailable || !strings.Contains(err.Error(), "did not respond") || strings.Contains(err.Error(), "http://") {
			t.Errorf("%s: %v", name, err)
		}
	})
}
