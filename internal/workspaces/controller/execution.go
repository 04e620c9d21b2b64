package controller

import (
	"context"
	"errors"
	"log/slog"
	"time"

	pb "github.com/paddock-dev/paddock/control/controlpb"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

// execution is an execution that is registered in Cloud. The node's lock guards started and outcome.
type execution struct {
	record *pb.ExecutionRecord
	ctx    context.Context // the gateway's requests end with it
	end    context.CancelFunc

	started bool     // the Node has accepted it
	outcome *outcome // set once Cloud has stored its result
}

// outcome is the result of an execution, with the Node's explanation if it failed.
type outcome struct {
	*pb.ExecutionResult
	failure failure
}

// track schedules a pending execution to start on the Node, unless it is already tracked.
func (n *node) track(record *pb.ExecutionRecord) (x *execution) {
	if in := record.GetInput(); in.GetAgentSession() != nil || in.GetDeliverRevision() != nil {
		n.servesRun.Store(true)
	}
	n.update(func() {
		if x = n.executions[record.GetExecutionId()]; x == nil {
			x = &execution{record: record}
			x.ctx, x.end = context.WithCancel(n.ctx)
			n.executions[record.GetExecutionId()] = x
		}
	})
	return x
}

// pending returns an execution that has no result yet, or nil.
func (n *node) pending(id string) *execution {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.executions[id]
}

// gatewayExecution returns the execution against which the gateway authorizes a request.
func (n *node) gatewayExecution(id string) (context.Context, *pb.ExecutionInput) {
	if x := n.pending(id); x != nil {
		return x.ctx, x.record.GetInput()
	}
	return n.ctx, nil
}

// finish records that Cloud has stored an execution's result.
func (n *node) finish(id string, o *outcome) {
	n.update(func() {
		if x := n.executions[id]; x != nil {
			x.outcome = o
			x.end()
			delete(n.executions, id)
		}
	})
}

func (n *node) awaitResult(ctx context.Context, x *execution) (o *outcome, err error) {
	err = n.awaitUp(ctx, func() bool {
		o = x.outcome
		return o != nil
	})
	return o, err
}

// startExecutions sends each tracked execution to the Node, once the Node is bound to its owner.
func (n *node) startExecutions(ctx context.Context, l *link) error {
	delays, reported := backoff.New(10*time.Millisecond, 2*time.Second), false
	for {
		var next *execution
		var controlEpoch int64
		err := n.await(ctx, func() bool {
			for _, x := range n.executions {
				if !x.started && x.record.GetOperationId() == n.bound.GetOperationId() && !n.bound.GetInputClosed() {
					next, controlEpoch = x, n.bound.GetControlEpoch()
				}
			}
			return next != nil
		})
		if err != nil {
			return err
		}
		switch err = n.startExecution(ctx, l, next, controlEpoch); {
		case err == nil:
			delays.Reset()
			reported = false
			continue
		case errors.Is(err, fault.GuestUnreachable) || ctx.Err() != nil:
			return err
		case !reported && isAny(err, fault.NodeFailed, fault.RuntimeUseForbidden, fault.GuestOutdated):
			n.log.WarnContext(ctx, "cannot start an execution; retrying", slog.String("execution", next.record.GetExecutionId()), logs.Err(err))
			// A permanent failure would discard the work that a delivery may still save.
			permanent := !errors.Is(err, fault.NodeFailed) && next.record.GetInput().GetDeliverRevision() == nil
			reported = n.report(ctx, n.box.GetWorkspaceId(), describe(err), permanent) == nil
		}
		if err := delays.Wait(ctx); err != nil {
			return err
		}
	}
}

// startExecution asks for a permit and sends the execution. The Node starts an id only once, so
// repeating this after a crash sends no prompt twice.
func (n *node) startExecution(ctx context.Context, l *link, x *execution, controlEpoch int64) error {
	id, requestedAt := x.record.GetExecutionId(), time.Now()
	response, err := n.cloud.GetExecutionPermit(ctx, &pb.GetExecutionPermitRequest{
		Epoch: n.epoch, WorkspaceId: n.box.GetWorkspaceId(), NodeInstanceId: l.instanceID, ControlEpoch: controlEpoch, ExecutionId: id,
	})
	if errors.Is(err, fault.StaleExecution) { // it was tracked from a snapshot, and has ended since
		if now, _ := n.cloud.GetDispatch(ctx, &pb.GetDispatchRequest{ExecutionId: id}); now.GetRecord().GetResult() != nil {
			n.finish(id, &outcome{now.GetRecord().GetResult(), failure{Code: fault.NodeFailed.Name, Message: "execution " + id + " failed"}})
			return nil
		}
	}
	if err != nil {
		return err
	}
	input := encodeInput(x.record)
	if input.Session != nil {
		if err := n.addOptions(ctx, l, id, input.Session); err != nil {
			return err
		}
	}
	if err := checkPermit(response.GetBinding(), requestedAt); err != nil {
		return err
	}
	if _, err := callNode(ctx, l.Start, nodelink.Start{ExecutionID: id, Permit: encodeBinding(response.GetBinding()), Input: input}); err != nil {
		return err
	}
	n.update(func() { x.started = true })
	return fail.Point("controller.execution.started")
}
