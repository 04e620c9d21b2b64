package create

import (
	"context"
	"net/http"
	"reflect"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/master/backlog"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
)

// memberBytes is what each sandbox of a batch takes, however small its request.
var memberBytes = int(reflect.TypeFor[member]().Size()+reflect.TypeFor[plan]().Size()) * 5 / 4

// readCounted decodes the body of a create, and counts it against the master's memory until the request ends. That
// covers every wait: for an image, room, admission, a template's download, or an earlier request with the same ID.
func readCounted[T any](d httpapi.Decoding, r *http.Request, req *T) error {
	return httpapi.Creates.Read(d, r, req, func() int {
		f := httpapi.FootprintOf(*req)
		// The request exists three times: as decoded, as merged, and as stored.
		return 2*f.Heap + f.Text + batchSize(req)*memberBytes
	})
}

// batchSize returns the number of members of a request that has not been validated.
func batchSize(req any) (n int) {
	switch req := req.(type) {
	case *client.SandboxBatchRequest:
		n = max(req.Count, len(req.Requests))
	case *client.CloneRequest:
		n = max(req.Count, 1)
	}
	return min(n, client.MaxBatch)
}

// countNeeds counts what the backlog keeps of a create against the master's memory. That includes what each sandbox
// inherits from its template or snapshot. It counts only once, so that a create which has lost its room keeps its
// place.
func (w *waitable) countNeeds(ctx context.Context, r backlog.Request) error {
	if w.needsCounted {
		return nil
	}
	n := 0
	for _, s := range r.Sandboxes {
		n += httpapi.FootprintOf(s.Labels, s.Affinity, s.Scope, s.FetchScope).Heap
	}
	w.needsCounted = true
	return httpapi.Creates.Reserve(ctx, n)
}
