package sandbox_test

import (
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

func TestActivityResetsPauseFailures(t *testing.T) {
	retry := time.UnixMicro(1e15)
	w := sandbox.Transition{Failures: 9, RetryUS: retry.UnixMicro()}
	if got := w.TimedOut(retry); got != (sandbox.Transition{Failures: 9}) {
		t.Errorf("unused: %+v", got)
	}
	if got := w.TimedOut(retry.Add(time.Second)); got != (sandbox.Transition{}) {
		t.Errorf("used since: %+v", got)
	}
}
