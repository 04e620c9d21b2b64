package blob_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/test/service"
)

// Each call meets one response with the status 200 for which the store has done nothing. The call may fail or try
// again, but must not report a success that it has not had.
func TestStatus200AloneConfirmsNothing(t *testing.T) {
	t.Parallel()
	type call func(ctx context.Context, s *blob.S3) error
	small, large := write(t, "data"), write(t, strings.Repeat("data", 17<<18)) // the large one is sent in parts
	copyOf := func(file string) call {
		return func(ctx context.Context, s *blob.S3) error { return s.Copy(ctx, "new", file) }
	}
	errEmpty := errors.New("the listing is empty")
	for name, c := range map[string]struct {
		method, parameter string // of the request that gets the false response
		call              call
	}{
		"Set":              {http.MethodPut, "", func(ctx context.Context, s *blob.S3) error { return s.Set(ctx, "new", []byte("data")) }},
		"Copy":             {http.MethodPut, "", copyOf(small)},
		"a part":           {http.MethodPut, "uploadId", copyOf(large)},
		"the end of parts": {http.MethodPost, "uploadId", copyOf(large)},
		"Promote":          {http.MethodPut, "", func(ctx context.Context, s *blob.S3) error { return s.Promote(ctx, "old", "new") }},
		"List": {http.MethodGet, "list-type", func(ctx context.Context, s *blob.S3) error {
			result := errEmpty
			if err := s.List(ctx, "", func(string, blob.Info) error { result = nil; return nil }); err != nil || result != nil {
				return errors.Join(err, result)
			}
			return s.Set(ctx, "new", nil)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			settings := s3Config(service.S3(t))
			store := openS3(t, settings)
			server, err := url.Parse(settings.Endpoint)
			if err != nil {
				t.Fatal(err)
			}
			for _, body := range []string{"  \n<Error><Code>InternalError</Code><Message>its reason</Message></Error>", "<html><body>Sign in</body></html>"} {
				var answered atomic.Bool
				proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					if r.Method != c.method || c.parameter != "" && !r.URL.Query().Has(c.parameter) || answered.Swap(true) {
						httputil.NewSingleHostReverseProxy(server).ServeHTTP(w, r)
						return
					}
					_, _ = io.Copy(io.Discard, r.Body)
					_, _ = io.WriteString(w, body)
				}))
				t.Cleanup(proxy.Close)
				settings.Endpoint = proxy.URL
				put(t, store, "old", "data")
				if err := store.Remove(t.Context(), "new"); err != nil {
					t.Fatal(err)
				}
				failure := c.call(t.Context(), openS3(t, settings))
				if !answered.Load() || failure != nil && !errors.Is(failure, fault.StoreUnavailable) {
					t.Fatalf("after %q: %v; the false response was sent: %t", body, failure, answered.Load())
				}
				want := "new"
				if failure != nil {
					want = "old"
				}
				if has, err := store.Has(t.Context(), want); !has {
					t.Errorf("after %q, the call returned %v, and the object %s is missing: %v", body, failure, want, err)
				}
			}
		})
	}
}

func TestStoreThatNeverConfirmsIsUnavailable(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		_, _ = io.WriteString(w, "<Error><Code>InternalError</Code><Message>its reason</Message></Error>")
	}))
	defer server.Close()
	settings := s3Config(service.S3Config{Bucket: "bucket", AccessKey: "a", SecretKey: "b"})
	settings.Endpoint = server.URL
	s := openS3(t, settings)
	for name, err := range map[string]error{"SetOwner": s.SetOwner(t.Context(), "", []byte("{}")), "ChecksSignedPuts": errorOf(s.ChecksSignedPuts(t.Context()))} {
		if !errors.Is(err, fault.StoreUnavailable) || !strings.Contains(err.Error(), "200 InternalError") || !strings.Contains(err.Error(), "its reason") {
			t.Errorf("%s: %v", name, err)
		}
	}
}
