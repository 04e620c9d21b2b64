package templates

import (
	"net/http"
	"net/http/httputil"
	"net/url"
	"sync"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/serve"
)

// toCenter hands a call on to the template centre. With a token the master has
// looked at the caller's key, keeps it, and speaks for itself; without one the
// template centre checks what the caller sent.
func (svc *Service) toCenter(center *url.URL, token string) http.Handler {
	return &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(center)
			if token != "" {
				r.Out.Header.Del(cubeapi.HeaderAPIKey)
				r.Out.Header.Del("Authorization")
				r.Out.Header.Set(cubeapi.HeaderCallbackToken, token)
			}
		},
		FlushInterval: -1,
		BufferPool:    &buffers{},
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) {
			serve.WriteError(w, r, fault.Wrap(fault.PeerUnavailable, err, "template centre at %s", center))
		},
	}
}

// buffers are those of downloads: large, since whole images pass through them.
type buffers struct{ pool sync.Pool }

func (b *buffers) Get() []byte {
	if p, ok := b.pool.Get().(*[]byte); ok {
		return *p
	}
	return make([]byte, 256<<10)
}

func (b *buffers) Put(p []byte) { b.pool.Put(&p) }
