package decode

import "testing"

// AlwaysReserve makes small inputs take the path of large ones until the test ends.
func AlwaysReserve(tb testing.TB) {
	was := negligible
	negligible = -1
	tb.Cleanup(func() { negligible = was })
}
