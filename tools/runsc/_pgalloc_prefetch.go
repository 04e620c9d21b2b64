// Package pgalloc is gVisor's. scripts/runsc.sh adds this file to it: a restore in the background
// first loads only the pages that programs wait for.
package pgalloc

import (
	"sync/atomic"
	"time"
)

// prefetchDelay covers the rest of a restore and a short first command. Loading all other pages
// meanwhile would take their CPU time and use up the sandbox's CPU quota.
const prefetchDelay = 500 * time.Millisecond

var (
	prefetchDelayed atomic.Bool
	// loaderWake tells the loader that a page is awaited, or that the delay has ended.
	loaderWake = make(chan struct{}, 1)
)

// DelayPrefetch is called before loading starts.
func DelayPrefetch() {
	prefetchDelayed.Store(true)
	time.AfterFunc(prefetchDelay, func() {
		prefetchDelayed.Store(false)
		wakeLoader()
	})
}

func wakeLoader() {
	select {
	case loaderWake <- struct{}{}:
	default:
	}
}
