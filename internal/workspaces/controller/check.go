package controller

import (
	"context"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
	"github.com/paddock-dev/paddock/internal/workspaces/supportpb"
)

// finishCheck stores the result of the check that a delivery ran, if it ran one.
func (n *node) finishCheck(ctx context.Context, delivery string, r *nodelink.CheckResult) error {
	if r == nil {
		return nil
	}
	_, err := n.cloud.FinishCheck(ctx, &supportpb.FinishCheckRequest{
		Epoch: n.epoch, ExecutionId: delivery, State: fault.Clip(r.State, maxID), ExitCode: r.ExitCode, Milliseconds: r.Milliseconds,
		Output: fault.Clip(r.Output, nodelink.MaxCheckOutput),
	})
	return err
}
