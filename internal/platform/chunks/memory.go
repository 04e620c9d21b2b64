package chunks

import "sync"

const (
	ownTurns     = 2
	sizeStep     = 256 << 10
	encodingRoom = 64 // what compression or encryption can add to a chunk
)

var sizedBuffers [maxChunk / sizeStep]sync.Pool

// borrow returns a buffer for any form of a chunk of that size.
func borrow(size int) (buf []byte, release func()) {
	class := (size - 1) / sizeStep
	b, ok := sizedBuffers[class].Get().(*[]byte)
	if !ok {
		b = new(make([]byte, (class+1)*sizeStep+encodingRoom))
	}
	return *b, func() { sizedBuffers[class].Put(b) }
}

var sharedTurns = make(chan struct{}, workers-ownTurns)

// Limiter bounds the chunks that the transfers of a process hold in memory together. Each transfer also
// has some turns of its own, so one that stalls cannot stop the others.
type Limiter chan struct{}

// NewLimiter returns the Limiter of one transfer.
func NewLimiter() Limiter { return make(Limiter, ownTurns) }

// Enter waits for a turn, and returns the function that ends it.
func (l Limiter) Enter() (leave func()) {
	select {
	case l <- struct{}{}:
		return func() { <-l }
	case sharedTurns <- struct{}{}:
		return func() { <-sharedTurns }
	}
}
