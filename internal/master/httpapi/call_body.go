package httpapi

import (
	"context"
	"io"
	"net/http"

	"github.com/paddock-dev/paddock/internal/platform/decode"
)

// maxCallBytes separates large bodies from the others, which therefore never wait for them.
const maxCallBytes = 4 << 20

// CallBody is a request body that waits for memory before more than its first bytes are read. It takes all
// that it may need at once, so two bodies never wait for each other.
type CallBody struct {
	io.ReadCloser
	request    *http.Request
	account    *account
	pool       Pool
	free       int // bytes that may still be read without memory
	need, held int
	refusal    error
}

// NewCallBody returns the body of r, of which the caller keeps at most limit bytes in memory.
func NewCallBody(r *http.Request, limit int64) *CallBody {
	b := &CallBody{ReadCloser: r.Body, request: r, free: pools[Calls].free}
	b.account, _ = r.Context().Value(accountKey{}).(*account)
	if r.ContentLength >= 0 {
		limit = min(limit, r.ContentLength)
	}
	switch size := int(limit); {
	case b.account == nil, size <= b.free:
	case size <= maxCallBytes:
		b.pool, b.need = bodies, min(decode.Factor*size, readFactor*maxCallBytes)
	default:
		b.pool, b.need = inputs, size
	}
	return b
}

func (b *CallBody) Read(p []byte) (int, error) {
	if b.need > 0 && b.free > 0 {
		n, err := b.ReadCloser.Read(p[:min(len(p), b.free)])
		b.free -= n
		return n, err
	}
	if b.need > 0 {
		if b.refusal = b.account.await(b.request.Context(), b.pool, b.need); b.refusal != nil {
			return 0, b.refusal
		}
		b.held, b.need = b.need, 0
	}
	return b.ReadCloser.Read(p)
}

// Keep releases the memory that values do not need. The rest of the body can then be streamed without a wait.
func (b *CallBody) Keep(values ...any) {
	if b.need = 0; b.held > 0 {
		spare := max(0, b.held-FootprintOf(values...).Heap)
		b.account.release(b.pool, spare)
		b.held -= spare
	}
}

// Release releases the memory before the request ends.
func (b *CallBody) Release() { b.Keep() }

// Cause returns the reason why the body got no memory, or else err.
func (b *CallBody) Cause(err error) error {
	if b.refusal != nil {
		return b.refusal
	}
	return err
}

// ReadCall is Read through a CallBody. The decoded value counts until the request ends or release is called.
func (d Decoding) ReadCall(r *http.Request, into any) (release func(), _ error) {
	b := NewCallBody(r, d.maxBytes())
	err := d.Read(b, into)
	b.Keep(into)
	return b.Release, b.Cause(err)
}

// await is take that waits for room. The request must hold nothing of the pool yet.
func (a *account) await(ctx context.Context, p Pool, n int) error {
	a.mu.Lock()
	for !a.fits(p, n) {
		if a.freed == nil {
			a.freed = make(chan struct{})
		}
		freed := a.freed
		a.mu.Unlock()
		select {
		case <-freed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		a.mu.Lock()
	}
	a.add(p, n)
	a.mu.Unlock()
	return nil
}
