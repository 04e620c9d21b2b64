package httpapi

import (
	"context"
	"io"
	"net/http"
	"sync"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/serve"
)

// Pool is a part of the memory for requests that may wait.
type Pool int

// The pools are separate, so that creates never keep a call from waking a sandbox.
const (
	Creates Pool = iota
	Calls
	bodies // of calls, from before they are read
	inputs // those beyond maxCallBytes
)

// Each pool has room for the largest valid request.
var pools = [...]struct {
	name       string
	size, free int // no request is refused for an amount up to free
}{
	Creates: {"creates", 160 << 20, 0},
	Calls:   {"calls", 72 << 20, 4 << 10},
	bodies:  {"bodies", 72 << 20, 0},
	inputs:  {"inputs", 128 << 20, 0},
}

const (
	// freeHeaderBytes exceeds the headers of a real client, and is less than a connection costs.
	freeHeaderBytes = 32 << 10
	// readFactor is the memory for each byte of a body while it is read and decoded.
	readFactor = 4
)

// Memory bounds what the requests that wait in one master hold. A tenant may hold as much of a pool as it
// leaves free, or with a single request, three times that. The zero value is ready to use.
type Memory struct {
	mu       sync.Mutex
	total    [len(pools)]int
	byTenant map[share]int
	freed    chan struct{} // closed at the next release; nil if nothing waits
}

type share struct {
	pool   Pool
	tenant string
}

// account is what one request holds.
type account struct {
	*Memory
	tenant string
	held   [len(pools)]int
}

type accountKey struct{}

// Track lets the authenticated requests to next use Reserve, and releases what they have reserved when they end.
func (m *Memory) Track(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		a := &account{Memory: m, tenant: auth.PrincipalOf(r.Context()).Tenant}
		defer a.close()
		r = r.WithContext(context.WithValue(r.Context(), accountKey{}, a))
		if n := headerBytes(r); n > freeHeaderBytes {
			if err := a.take(Calls, n); err != nil {
				serve.WriteError(w, r, err)
				return
			}
		}
		next.ServeHTTP(w, r)
	})
}

func headerBytes(r *http.Request) int {
	n := 2*len(r.RequestURI) + len(r.Host)
	for name, values := range r.Header {
		for _, value := range values {
			n += len(name) + len(value) + 128 // and a map's slot
		}
	}
	return n
}

// Reserve counts n bytes until the request of ctx ends, or fails with fault.QueueFull.
func (p Pool) Reserve(ctx context.Context, n int) error {
	_, err := p.Borrow(ctx, n)
	return err
}

// Borrow counts n bytes until release is called or the request ends. release is never nil.
func (p Pool) Borrow(ctx context.Context, n int) (release func(), err error) {
	if a, ok := ctx.Value(accountKey{}).(*account); ok && n > pools[p].free {
		if err = a.take(p, n); err == nil {
			return func() { a.release(p, n) }, nil
		}
	}
	return func() {}, err
}

func (a *account) take(p Pool, n int) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch size, ofRequest := pools[p].size, a.held[p]+n; {
	case a.fits(p, n):
		a.add(p, n)
		return nil
	case ofRequest > size/4*3:
		return fault.New(fault.InvalidInput, "the request would take %d MiB of memory, and the limit is %d MiB: split it", ofRequest>>20, size/4*3>>20)
	}
	return &fault.Error{
		Code: fault.QueueFull, Message: "the tenant's waiting " + pools[p].name + " have used its share of the master's memory",
		Remedy: "retry when some have finished, or send smaller requests",
	}
}

// fits needs a.mu.
func (a *account) fits(p Pool, n int) bool {
	ofTenant, left := a.byTenant[share{p, a.tenant}]+n, pools[p].size-a.total[p]-n
	if ofTenant > a.held[p]+n {
		return ofTenant <= left
	}
	return ofTenant <= 3*left || p == inputs && left >= 0 // the largest input fits beside another tenant's half
}

func (a *account) release(p Pool, n int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	n = min(n, a.held[p])
	if a.add(p, -n); n > 0 && a.freed != nil {
		close(a.freed)
		a.freed = nil
	}
}

func (a *account) close() {
	for p := range pools {
		a.release(Pool(p), pools[p].size)
	}
}

// add needs a.mu.
func (a *account) add(p Pool, n int) {
	if a.byTenant == nil {
		a.byTenant = map[share]int{}
	}
	s := share{p, a.tenant}
	a.held[p] += n
	a.total[p] += n
	if a.byTenant[s] += n; a.byTenant[s] == 0 {
		delete(a.byTenant, s)
	}
}

// Read is d.Read for a body that counts while it arrives, so that slow or simultaneous uploads are bounded too.
// Afterwards the request counts with what weigh returns.
func (p Pool) Read(d Decoding, r *http.Request, into any, weigh func() int) error {
	a, ok := r.Context().Value(accountKey{}).(*account)
	if !ok {
		return d.Read(r.Body, into)
	}
	body := &countedBody{ReadCloser: r.Body, account: a, pool: p}
	err := d.Read(body, into)
	if a.release(p, body.held); body.refusal != nil {
		_, _ = io.CopyN(io.Discard, body.ReadCloser, d.maxBytes()) // a client that still sends would miss the response
		return body.refusal
	}
	if err != nil {
		return err
	}
	return p.Reserve(r.Context(), weigh())
}

// countedBody takes memory from an account for the bytes that are read.
type countedBody struct {
	io.ReadCloser
	account    *account
	pool       Pool
	read, held int
	refusal    error
}

func (b *countedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if b.read += n; n > 0 && b.read > pools[b.pool].free {
		if b.refusal = b.account.take(b.pool, readFactor*n); b.refusal != nil {
			return 0, b.refusal
		}
		b.held += readFactor * n
	}
	return n, err
}
