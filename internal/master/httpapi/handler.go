package httpapi

import (
	"bytes"
	"cmp"
	"io"
	"net/http"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/decode"
	"github.com/paddock-dev/paddock/internal/platform/openapi"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/platform/throttle"
	"github.com/paddock-dev/paddock/internal/roleapi"
)

// Handler serves a route and describes its bodies.
type Handler struct {
	Serve   http.HandlerFunc
	In, Out openapi.Body
	Status  []int // of a success; none: 200
	Mode    Mode
}

// Throttled returns h with a limit on its rate.
func (h Handler) Throttled(l *throttle.Limiter) Handler {
	h.Serve = l.Wrap(h.Serve)
	return h
}

// Decoding says how a JSON request body is read.
type Decoding struct {
	limit             int64 // in bytes; 0: MaxBodyBytes
	optional, lenient bool
}

// The decodings.
var (
	Strict = Decoding{} // rejects unknown fields; see Unmarshal
	// Lenient ignores them. It is for the calls of other roles, which may be one release ahead.
	Lenient = Decoding{lenient: true}
)

// UpTo returns d with another size limit.
func (d Decoding) UpTo(bytes int64) Decoding {
	d.limit = bytes
	return d
}

func (d Decoding) maxBytes() int64 { return cmp.Or(d.limit, MaxBodyBytes) }

// OrAbsent returns d for a body that may be absent.
func (d Decoding) OrAbsent() Decoding {
	d.optional = true
	return d
}

// Read decodes a request's body.
func (d Decoding) Read(from io.ReadCloser, into any) error {
	body, err := decode.ReadBody(from, d.maxBytes())
	switch {
	case err != nil || d.optional && len(bytes.TrimSpace(body)) == 0:
		return err
	case d.lenient:
		_, err = decode.JSON(body, into)
		return err
	}
	return Unmarshal(body, into)
}

// OK returns the envelope of a success. requestID is the one in the request's body, if it has one.
func OK(r *http.Request, requestID string, warnings ...string) client.Envelope {
	e := roleapi.OK(ResponseID(r, requestID))
	e.Warnings = warnings
	return e
}

// NoBody returns the handler that responds with the result of f as JSON.
func NoBody[Out any](f func(*http.Request) (Out, error)) Handler {
	var out Out
	return Handler{Out: openapi.JSON(out), Serve: func(w http.ResponseWriter, r *http.Request) {
		resp, err := f(r)
		serve.Reply(w, r, resp, err)
	}}
}

// JSON is NoBody for a request with a JSON body.
func JSON[In, Out any](d Decoding, f func(*http.Request, In) (Out, error)) Handler {
	h := NoBody(func(r *http.Request) (none Out, err error) {
		var req In
		if _, err = d.ReadCall(r, &req); err != nil {
			return none, err
		}
		return f(r, req)
	})
	h.In = openapi.Body{Value: *new(In), Optional: d.optional}
	return h
}

// Upload is NoBody for a function that reads the request's bytes itself.
func Upload[Out any](f func(*http.Request) (Out, error)) Handler {
	h := NoBody(f)
	h.In = openapi.Bytes("application/octet-stream")
	return h
}

// OrError adapts a function that writes its own response, or returns an error before it has written
// anything.
func OrError(f func(http.ResponseWriter, *http.Request) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if err := f(w, r); err != nil {
			serve.WriteError(w, r, err)
		}
	}
}

// Download returns the handler for such a function that responds with bytes of a media type.
func Download(media string, f func(http.ResponseWriter, *http.Request) error) Handler {
	return Handler{Out: openapi.Bytes(media), Serve: OrError(f)}
}
