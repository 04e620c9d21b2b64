// Package throttle limits the rate of requests that need no credential.
package throttle

import (
	"net/http"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/serve"
)

const (
	// totalFactor is how many addresses can use their whole limit at once.
	totalFactor  = 4
	maxAddresses = 4096
)

var errTooMany = &fault.Error{
	Code: fault.TooManyRequests, Message: "this route is getting too many requests",
	Remedy: "retry in a few seconds; behind a load balancer, the operator should set trusted_balancers",
}

// Limiter limits the requests of each client address, and of all together.
type Limiter struct {
	perSecond rate.Limit
	burst     int

	mu        sync.Mutex
	total     *rate.Limiter
	byAddress map[netip.Addr]*rate.Limiter
}

// New returns a Limiter with the limits of one address, which a whole company may share.
func New(perSecond rate.Limit, burst int) *Limiter {
	return &Limiter{perSecond: perSecond, burst: burst, total: rate.NewLimiter(totalFactor*perSecond, totalFactor*burst), byAddress: map[netip.Addr]*rate.Limiter{}}
}

// Check counts a request, or returns fault.TooManyRequests.
func (l *Limiter) Check(r *http.Request) error {
	if !l.allow(r.RemoteAddr, time.Now()) {
		return errTooMany
	}
	return nil
}

// Wrap passes to next the requests that Check admits.
func (l *Limiter) Wrap(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if err := l.Check(r); err != nil {
			serve.WriteError(w, r, err)
			return
		}
		next(w, r)
	}
}

func (l *Limiter) allow(remote string, now time.Time) bool {
	peer, _ := netip.ParseAddrPort(remote) // clients without an address share a limit
	address := peer.Addr().Unmap()
	if address.Is6() { // one machine often has a whole /64
		address = netip.PrefixFrom(address, 64).Masked().Addr()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	own := l.byAddress[address]
	// A refused request costs nothing, so one address cannot use up the total.
	if own != nil && own.TokensAt(now) < 1 || !l.total.AllowN(now, 1) {
		return false
	}
	if own == nil {
		if len(l.byAddress) == maxAddresses {
			clear(l.byAddress) // the total still holds
		}
		own = rate.NewLimiter(l.perSecond, l.burst)
		l.byAddress[address] = own
	}
	return own.AllowN(now, 1)
}
