package bench

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"sync"
)

// attempt is a call of Try in progress.
type attempt struct {
	cleanups []func() error
	err      error
}

// current is the innermost attempt.
var current *attempt

// Try calls f and then its cleanups, and returns their failures under name. Calls may nest, but
// must not run concurrently. Goroutines that f starts must return their errors to it, and not call
// Check, Must or Cleanup.
func Try(name string, f func()) error {
	outer, a := current, &attempt{}
	current = a
	var running sync.WaitGroup
	running.Go(f)
	running.Wait()
	current = outer
	for _, cleanup := range slices.Backward(a.cleanups) {
		a.err = errors.Join(a.err, cleanup())
	}
	if a.err != nil {
		return fmt.Errorf("%s: %w", name, a.err)
	}
	return nil
}

// Check ends the innermost Try if err is not nil, as a test's Fatal does. Deferred calls still run.
func Check(err error) {
	if err != nil {
		current.err = errors.Join(current.err, err)
		runtime.Goexit()
	}
}

// Must checks err and returns v.
func Must[T any](v T, err error) T {
	Check(err)
	return v
}

// Cleanup has the innermost Try call f when it ends, the latest first.
func Cleanup(f func() error) { current.cleanups = append(current.cleanups, f) }

// TempDir returns a new directory in parent, or for "" in the default one, and registers its removal.
func TempDir(parent string) string {
	dir := Must(os.MkdirTemp(parent, "paddock-bench-"))
	Cleanup(func() error { return os.RemoveAll(dir) })
	return dir
}
