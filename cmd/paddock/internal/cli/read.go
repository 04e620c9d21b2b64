package cli

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"sync/atomic"
)

// Interruptibly returns the result of read, or the error of ctx if that ends first. It is for
// reads of standard input, which cannot be canceled: an interrupted read is abandoned.
func Interruptibly[T any](ctx context.Context, read func() (T, error)) (T, error) {
	type result struct {
		value T
		err   error
	}
	done := make(chan result, 1)
	go func() {
		value, err := read()
		done <- result{value, err}
	}()
	select {
	case r := <-done:
		return r.value, r.err
	case <-ctx.Done():
		var none T
		return none, ctx.Err()
	}
}

// WatchedReader records why reading failed, which an HTTP client would report as a broken
// connection. The client reads in a goroutine of its own, even after an early response.
type WatchedReader struct {
	From io.Reader
	err  atomic.Pointer[error]
}

func (w *WatchedReader) Read(p []byte) (int, error) {
	n, err := w.From.Read(p)
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, fs.ErrClosed) {
		w.err.Store(&err)
	}
	return n, err
}

// Seek lets a client send a file again. It fails if From cannot seek.
func (w *WatchedReader) Seek(offset int64, whence int) (int64, error) {
	if s, ok := w.From.(io.Seeker); ok {
		return s.Seek(offset, whence)
	}
	return 0, errors.ErrUnsupported
}

// Failure returns the error of a failed read, if any.
func (w *WatchedReader) Failure() error {
	if err := w.err.Load(); err != nil {
		return *err
	}
	return nil
}
