// Package testkit has the small helpers that most tests need: failing on an error, and waiting for
// a condition or a channel.
package testkit

import (
	"errors"
	"flag"
	"testing"
	"time"
)

// Patience bounds every wait. It is long enough for an overloaded machine.
const Patience = 3 * time.Minute

// Must ends the test if any of the errors is not nil.
func Must(tb testing.TB, errs ...error) {
	tb.Helper()
	if err := errors.Join(errs...); err != nil {
		tb.Fatal(err)
	}
}

// Eventually calls ok until it returns true, and ends the test if that takes longer than [Patience].
func Eventually(tb testing.TB, what string, ok func() bool) {
	tb.Helper()
	if !Poll(ok) {
		tb.Fatalf("timed out waiting for: %s", what)
	}
}

// EventuallySucceeds is [Eventually] for a function that says why the condition does not hold yet.
func EventuallySucceeds(tb testing.TB, what string, try func() error) {
	tb.Helper()
	var err error
	succeeds := func() bool {
		err = try()
		return err == nil
	}
	if !Poll(succeeds) {
		tb.Fatalf("timed out waiting for: %s: %v", what, err)
	}
}

// Poll calls ok until it returns true, and reports whether it did so within [Patience].
// The pauses grow with the time that has passed, because polling competes with the work that it waits for.
func Poll(ok func() bool) bool {
	began := time.Now()
	for !ok() {
		waited := time.Since(began)
		if waited > Patience {
			return false
		}
		time.Sleep(min(5*time.Millisecond+waited/4, 200*time.Millisecond))
	}
	return true
}

// Receive returns the next value of a channel, and ends the test if none arrives within [Patience].
func Receive[T any](tb testing.TB, what string, from <-chan T) (value T) {
	tb.Helper()
	select {
	case value = <-from:
	case <-time.After(Patience):
		tb.Fatalf("timed out waiting for: %s", what)
	}
	return value
}

// Verbose reports whether the test was started with -v. Unlike [testing.Verbose], it is false under
// `go test -json`, which the make targets use for their progress.
func Verbose() bool { return flag.Lookup("test.v").Value.String() == "true" }
