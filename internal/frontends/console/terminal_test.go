package console

import (
	"strconv"
	"testing"
)

func TestATenantLeavesTerminalsToOthers(t *testing.T) {
	var set terminalSet
	for i, want := range []int{512, 256, 128} {
		got := 0
		for ; ; got++ {
			login := strconv.Itoa(len(set.all))
			if set.add(&terminal{id: login, sessionToken: login, key: login, tenant: strconv.Itoa(i)}, func() {}) != nil {
				break
			}
		}
		if got != want {
			t.Errorf("tenant %d opened %d terminals, want %d", i, got, want)
		}
	}
}
