package cli

import "context"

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
