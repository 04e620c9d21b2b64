// Package readbuf reads long-lived streams, of which a process has many and most are quiet, with a
// buffer that is large only while data flows.
package readbuf

import "io"

const (
	small = 2 << 10
	// Max is the most that one read returns.
	Max = 64 << 10
	// shortReads is how many reads in a row must fit the small buffer before the large one is released.
	shortReads = 4
)

// Buffer is ready to use as a zero value.
type Buffer struct {
	data  []byte
	full  bool // the last read filled data
	short int
}

// Read reads at most limit bytes from r. The result is valid until the next call.
func (b *Buffer) Read(r io.Reader, limit int) ([]byte, error) {
	switch {
	case b.full && len(b.data) < Max:
		b.data = make([]byte, min(4*len(b.data), Max))
	case b.data == nil, b.short >= shortReads && len(b.data) > small:
		b.data = make([]byte, small)
	}
	n, err := r.Read(b.data[:min(limit, len(b.data))])
	if b.full, b.short = n == len(b.data), b.short+1; n >= small {
		b.short = 0
	}
	return b.data[:n], err
}
