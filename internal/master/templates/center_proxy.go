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

// centerProxy forwards requests to the template center. With a token, it replaces the caller's API
// key, which the master has checked, by that token. Without one, the template center authenticates
// the caller.
func (svc *Service) centerProxy(center *url.URL, token string) http.Handler {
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
		BufferPool:    &bufferPool{},
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) {
			serve.WriteError(w, r, fault.Wrap(fault.PeerUnavailable, err, "template center at %s", center))
		},
	}
}

// bufferPool holds large copy buffers, because whole images pass through the proxy.
type bufferPool struct{ pool sync.Pool }

func (b *bufferPool) Get() []byte {
	if p, ok := b.pool.Get().(*[]byte); ok {
		return *p
	}
	return make([]byte, 256<<10)
}

func (b *bufferPool) Put(p []byte) { b.pool.Put(&p) }
