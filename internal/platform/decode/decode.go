// Package decode decodes untrusted JSON and protobuf requests within a memory
// budget.
//
// A few bytes of input can stand for a large Go value: "{}," becomes a whole
// struct. Each function here first scans the input, guided by the target's type,
// and adds up what decoding would allocate. It rejects a request that exceeds the
// budget, reserves the exact capacity of long lists and maps, and then calls the
// standard decoder. New fields are covered without any further code.
package decode

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/paddock-dev/paddock/internal/fault"
)

const (
	// Decoding may allocate Factor times the size of the input, plus Allowance bytes.
	// Factor leaves room below 20 for reading the body and for validation.
	Factor    = 14
	Allowance = 2 << 20

	// maxDepth limits the nesting of recursive types.
	maxDepth = 100

	// What the Go runtime allocates, as upper estimates.
	sliceGrowth = 6   // appending allocates this many times the final size again
	emptyMap    = 352 // header and first group
)

// negligible is the growth, in bytes, up to which no capacity is reserved.
var negligible = 64 << 10

// mapEntry returns the bytes per entry of a map that was created at its final
// size. A map that grows allocates the same amount once more.
func mapEntry(key, value int) int { return (key + value + 1) * 14 / 5 }

// rounded returns n with the allocator's rounding to size classes.
func rounded(n int) int { return n + n/4 }

// budget adds up the allocations that decoding one request will make.
type budget struct {
	input  int // bytes
	used   int
	growth int // allocated in addition to used unless capacity is reserved
	// duplicates is set when a field occurs twice. The second occurrence may discard
	// reserved capacity, so none is reserved and growth counts.
	duplicates bool
}

func (b *budget) limit() int { return Allowance + Factor*b.input }

func (b *budget) exceeded() bool {
	if b.duplicates {
		return b.used+b.growth > b.limit()
	}
	return b.used > b.limit()
}

// grow counts n bytes that reserving capacity would save, if that is possible.
func (b *budget) grow(n int, reservable bool) {
	if reservable {
		b.growth += n
	} else {
		b.used += n
	}
}

func (b *budget) shouldReserve() bool { return !b.duplicates && b.growth > negligible }

func (b *budget) problem() string {
	return fmt.Sprintf("has too many entries: a request of %d bytes may take at most %d bytes of memory to decode", b.input, b.limit())
}

// FieldError is a fault.InvalidInput that concerns one field.
type FieldError struct {
	Field string // dotted path without list indexes; empty for the whole request
	err   error
}

func (e *FieldError) Error() string { return e.err.Error() }
func (e *FieldError) Unwrap() error { return e.err }

// fieldError reports a problem at path, which is field with its list indexes.
func fieldError(field, path, problem string) error {
	path = cmp.Or(path, "request body")
	return &FieldError{field, fault.New(fault.InvalidInput, "%s %s", path, problem)}
}

// ReadBody reads a request body of at most limit bytes. Its error is a
// fault.InvalidInput.
func ReadBody(body io.ReadCloser, limit int64) ([]byte, error) {
	b, err := io.ReadAll(http.MaxBytesReader(nil, body, limit))
	if over, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return nil, fault.New(fault.InvalidInput, "request body is larger than %d bytes", over.Limit)
	}
	if err != nil {
		return nil, fault.Wrap(fault.InvalidInput, err, "read the request body")
	}
	return b, nil
}
