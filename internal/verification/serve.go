package verification

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/openapi"
	"github.com/paddock-dev/paddock/internal/platform/periodic"
)

// keepAlive is below the idle timeouts of common load balancers.
const keepAlive = 5 * time.Second

// Params are the query parameters that Serve reads.
var Params = []openapi.Param{
	{Name: "cursor", Description: "that of the previous page; the last page has none"},
	{Name: "quick", Type: "boolean", Description: "true: check that the data exists, without reading it"},
}

// Serve responds with the body for one page. One large object can take minutes, so it sends white space
// until the page is ready. After an error, it has written nothing.
func Serve(w http.ResponseWriter, r *http.Request, sections func(read bool) []Section, body func(client.VerifyPage) any) error {
	ctx, q := r.Context(), r.URL.Query()
	quick, err := strconv.ParseBool(cmp.Or(q.Get("quick"), "false"))
	if err != nil {
		return fault.New(fault.InvalidInput, "quick: must be true or false")
	}
	p, err := begin(ctx, sections(!quick), q.Get("cursor"))
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("X-Accel-Buffering", "no")
	stop := periodic.Start(ctx, keepAlive, func(context.Context) {
		_, _ = io.WriteString(w, "\n") // ctx ends with the connection
		_ = http.NewResponseController(w).Flush()
	})
	page := p.run(ctx)
	if stop(); ctx.Err() != nil {
		panic(http.ErrAbortHandler) // the server is stopping, and the client must repeat the page
	}
	_ = json.NewEncoder(w).Encode(body(page)) // the status is already sent
	return nil
}
