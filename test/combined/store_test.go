package combined

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync"
	"testing"

	"github.com/paddock-dev/paddock/test/service"
)

// gatedStore is an S3 server that can be made to hang.
type gatedStore struct {
	service.S3Config
	gate sync.RWMutex
}

func newGatedStore(t *testing.T) *gatedStore {
	s := &gatedStore{S3Config: service.S3(t)}
	server, err := url.Parse(s.Endpoint)
	if err != nil {
		t.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(server)
	proxy.Transport = &http.Transport{DisableKeepAlives: true} // The server may close a connection after an error.
	proxy.ErrorHandler = func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) }
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.gate.RLock()
		defer s.gate.RUnlock()
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(front.Close)
	s.Endpoint = front.URL
	return s
}

// hang leaves new requests without an answer until resume is called.
func (s *gatedStore) hang() (resume func()) {
	s.gate.Lock()
	return sync.OnceFunc(s.gate.Unlock)
}
