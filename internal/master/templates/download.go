package templates

import (
	"context"
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/platform/apicall"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// centerProxy forwards requests to the template center. With a token, it replaces the caller's API
// key, which the master has checked, by that token. Without one, the template center authenticates
// the caller.
func (svc *Service) centerProxy(center *url.URL, token string) http.Handler {
	return serve.Relay(&httputil.ReverseProxy{
		Transport: apicall.NewHTTPClient(svc.CenterTLS).Transport,
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(center)
			if token != "" {
				r.Out.Header.Del(roleapi.HeaderAPIKey)
				r.Out.Header.Del("Authorization")
				r.Out.Header.Set(roleapi.HeaderCallbackToken, token)
			}
		},
		FlushInterval: -1,
		BufferPool:    &bufferPool{},
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) {
			serve.WriteError(w, r, fault.Wrap(fault.PeerUnavailable, err, "template center at %s", center))
		},
	})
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

func (svc *Service) serveArtifact(r *http.Request) (resp client.JobResponse, err error) {
	q := r.URL.Query()
	id := q.Get("artifact_id")
	if id == "" {
		return resp, fault.New(fault.InvalidInput, "artifact_id is required")
	}
	if q.Get("link") == "true" && !auth.PrincipalOf(r.Context()).CanWrite() {
		return resp, fault.New(fault.PermissionDenied, "a read-only key cannot get a download link")
	}
	resp.Envelope = httpapi.OK(r, "")
	err = svc.DB.View(r.Context(), func(tx *store.Tx) error {
		a, err := visibleArtifact(r.Context(), tx, template.ArtifactID(id))
		if err == nil && q.Get("link") == "true" {
			resp.Download, err = svc.Distributor.downloadLink(a, tx.Now)
		}
		resp.Job = &client.Job{ArtifactID: id, ArtifactStatus: roleapi.ArtifactStatus.WireName(a.State), Artifact: artifactView(a)}
		return err
	})
	return resp, err
}

const receiptTimeout = 2 * time.Minute

// serveReceipt relays a template's build receipt from the template center.
func (svc *Service) serveReceipt(w http.ResponseWriter, r *http.Request) error {
	ctx, cancel := context.WithTimeout(r.Context(), receiptTimeout)
	defer cancel()
	receipt, err := svc.receipt(ctx, r.PathValue("template_id"))
	if err != nil {
		return err
	}
	defer receipt.Close()
	w.Header().Set("Content-Type", "application/json")
	if _, err := io.Copy(w, receipt); err != nil {
		panic(http.ErrAbortHandler) // a truncated receipt must not look complete
	}
	return nil
}

func (svc *Service) receipt(ctx context.Context, name string) (io.ReadCloser, error) {
	d, err := store.Read(ctx, svc.DB, func(tx *store.Tx) (template.Definition, error) {
		return masterdb.Template(ctx, tx, name)
	})
	switch {
	case err != nil:
		return nil, err
	case d.ArtifactID == "":
		return nil, fault.New(fault.TemplateNotReady, "template %s is %s", d.ID, d.State)
	}
	return svc.Center.Receipt(ctx, string(d.ArtifactID))
}
