package throttle

import (
	"fmt"
	"testing"
	"time"
)

func TestLimits(t *testing.T) {
	l, now := New(1, 10), time.Unix(1e9, 0)
	expect := func(format string, want int) {
		t.Helper()
		got := 0
		for i := range 200 {
			if l.allow(fmt.Sprintf(format, i), now) {
				got++
			}
		}
		if got != want {
			t.Errorf("%s: admitted %d, want %d", format, got, want)
		}
	}
	expect("127.0.0.1:%d", 10)
	expect("[::%d]:1", 10)
	expect("127.0.1.%d:1", 20) // the rest of the total
	now = now.Add(3 * time.Second)
	expect("127.0.0.1:%d", 3)
	for i := range 2 * maxAddresses {
		now = now.Add(time.Second)
		if !l.allow(fmt.Sprintf("127.1.%d.%d:1", i>>8, i&255), now) || len(l.byAddress) > maxAddresses {
			t.Fatalf("address %d was refused, or %d are kept", i, len(l.byAddress))
		}
	}
}
