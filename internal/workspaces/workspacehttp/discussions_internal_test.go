package workspacehttp

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"testing/synctest"

	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	"github.com/paddock-dev/paddock/internal/workspaces/forge"
)

func TestASlowForgeHoldsUpOnlyItsTenant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		started, stalled := make(chan struct{}, 2*maxDiscussions), make(chan struct{})
		defer close(stalled)
		f := &forges{slots: make(chan struct{}, maxDiscussions), newTransport: func() (http.RoundTripper, error) {
			started <- struct{}{}
			<-stalled
			return nil, errors.New("gone")
		}}
		link := forge.Link{Kind: forge.Gitea}
		for range maxDiscussions {
			go func() { _, _ = f.read(context.Background(), "slow", link, cloud.ForgeLogin{}) }()
		}
		synctest.Wait()
		before := len(started)
		go func() { _, _ = f.read(context.Background(), "other", link, cloud.ForgeLogin{}) }()
		if synctest.Wait(); len(started) != before+1 {
			t.Errorf("the other tenant waits behind %d reads", before)
		}
	})
}
