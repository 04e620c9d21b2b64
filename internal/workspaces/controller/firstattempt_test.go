package controller

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/paddock-dev/paddock/internal/workspaces/supportpb"
)

func TestAttemptsWaitForTheFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := newFirstAttempts(time.Minute, 1)
		admit := func(task string, want time.Duration) *firstAttempt {
			t.Helper()
			began := time.Now()
			first := all.admit(t.Context(), &supportpb.GetWorkspaceSpecResponse{PreloadKey: "key", TaskKey: task})
			if waited := time.Since(began); waited != want {
				t.Errorf("an attempt at %q waited for %s, want %s", task, waited, want)
			}
			return first
		}
		admit("stuck", 0)
		go admit("stuck", time.Minute)
		synctest.Wait()
		admit("stuck", 0) // too many are waiting
		time.Sleep(2 * time.Minute)

		failing := admit("task", 0)
		time.AfterFunc(time.Second, func() { failing.end(false) })
		admit("task", time.Second)

		first := admit("task", 0)
		time.AfterFunc(time.Second, func() {
			wanted := first.beginCheckpoint()
			first.end(true)
			time.Sleep(time.Second)
			first.endCheckpoint(wanted)
		})
		admit("task", 2*time.Second)
		admit("next", 0)
		admit("next", 0)
	})
}
