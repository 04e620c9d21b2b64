package controller

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/workspaces/supportpb"
)

const (
	// egressInterval is how much of a run's egress log can be lost with its host.
	egressInterval = 15 * time.Second
	// egressTimeout bounds how long the log delays the end of a session, and forcedEgressTimeout a force stop.
	egressTimeout, forcedEgressTimeout = 30 * time.Second, 2 * time.Second
)

// followEgress copies the egress log periodically until ctx ends.
func (n *node) followEgress(ctx context.Context) error {
	for {
		if err := backoff.Sleep(ctx, egressInterval); err != nil {
			return err
		}
		n.copyEgress(ctx, egressTimeout)
	}
}

// copyEgress stores the sandbox's egress log with its run, if it has one. The run does not depend on that.
func (n *node) copyEgress(ctx context.Context, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if !n.servesRun.Load() || n.copyingEgress.Acquire(ctx, 1) != nil {
		return
	}
	defer n.copyingEgress.Release(1)
	log, err := n.substrate.Master.SandboxEgress(ctx, n.box.GetSubstrateSandboxId())
	if err != nil { // the host is lost, or too old to keep a log
		n.log.DebugContext(ctx, "failed to read an egress log", logs.Err(err))
		return
	}
	text, _ := json.Marshal(log) // cannot fail
	digest := sha256.Sum256(text)
	if len(log.Entries) == 0 || digest == n.copiedEgress {
		return
	}
	if _, err := n.cloud.RecordEgress(ctx, &supportpb.RecordEgressRequest{Epoch: n.epoch, WorkspaceId: n.box.GetWorkspaceId(), Log: string(text)}); err != nil {
		n.log.WarnContext(ctx, "failed to store the egress log of a run", logs.Err(err))
		return
	}
	n.copiedEgress = digest
}
