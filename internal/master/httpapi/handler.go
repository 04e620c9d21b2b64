package httpapi

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"net/http"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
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
	limit                  int64 // in bytes; 0: MaxBodyBytes
	optional, warn, strict bool
}

// The decodings.
var (
	Lenient  = Decoding{}               // ignores unknown fields
	Warn     = Decoding{warn: true}     // has OK report them as warnings
	Strict   = Decoding{strict: true}   // rejects them
	Optional = Decoding{optional: true} // is Lenient for a body that may be absent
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

// unknownFields is the context key of the fields that OK warns of.
type unknownFields struct{}

// Read decodes the body of r. Pass the returned request to OK.
func (d Decoding) Read(r *http.Request, into any) (*http.Request, error) {
	return d.readFrom(r, r.Body, into)
}

func (d Decoding) readFrom(r *http.Request, from io.ReadCloser, into any) (*http.Request, error) {
	body, err := decode.ReadBody(from, d.maxBytes())
	if err != nil || d.optional && len(bytes.TrimSpace(body)) == 0 {
		return r, err
	}
	unknown, err := decode.JSON(body, into)
	switch {
	case err != nil:
	case len(unknown) > 0 && d.strict:
		err = fault.New(fault.InvalidInput, "unknown field %.64q", unknown[0])
	case len(unknown) > 0 && d.warn:
		r = r.WithContext(context.WithValue(r.Context(), unknownFields{}, unknown))
	}
	return r, err
}

// OK returns the envelope of a success. requestID is the one in the request's body, if it has one.
func OK(r *http.Request, requestID string, warnings ...string) client.Envelope {
	unknown, _ := r.Context().Value(unknownFields{}).([]string)
	e := roleapi.OK(ResponseID(r, requestID))
	e.Warnings = append(UnknownFieldWarnings(unknown), warnings...)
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
		if r, _, err = d.ReadCall(r, &req); err != nil {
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
