package controller

import (
	"context"
	"io"
	"log/slog"
	"sync"

	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/workspaces/controller/gateway"
)

// maxPreloads limits the checkpoints that are built at once, and those that wait.
const maxPreloads = 4

// preload is a request for a checkpoint on the host of a run's sandbox.
type preload struct {
	gateway.Preload
	sandbox string
	first   *firstAttempt
	wanted  bool // even if the host has no second run of this kind
}

// queuePreload accepts one request from a Node. If the queue is full, a later run asks again.
func (n *node) queuePreload(p gateway.Preload) {
	n.preloadOnce.Do(func() {
		first := n.first.Load()
		// An agent alone is worth a checkpoint only to those who start several runs at once.
		wanted := first.beginCheckpoint() || p.HasSetup()
		select {
		case n.preloads <- preload{p, n.box.GetSubstrateSandboxId(), first, wanted}:
		default:
			first.endCheckpoint(false)
		}
	})
}

func (t *term) servePreloads() {
	for {
		select {
		case <-t.ctx.Done():
			return
		case p := <-t.preloads:
			if err := t.sendPreload(t.ctx, p); err != nil && t.ctx.Err() == nil {
				t.log.InfoContext(t.ctx, "the host took no checkpoint for later runs", slog.String("sandbox_id", p.sandbox), logs.Err(err))
			}
			p.first.endCheckpoint(p.wanted) // after a failure, the host would not try again soon
		}
	}
}

func (t *term) sendPreload(ctx context.Context, p preload) error {
	var writing sync.WaitGroup
	defer writing.Wait()
	ctx, cancel := context.WithTimeout(ctx, effectTimeout)
	defer cancel()
	r, w := io.Pipe()
	defer r.Close()
	writing.Go(func() { w.CloseWithError(p.WriteArchive(ctx, w)) })
	return t.substrate.Master.Preload(ctx, p.sandbox, r, !p.wanted)
}
