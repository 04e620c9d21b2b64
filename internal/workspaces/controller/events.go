package controller

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"time"

	pb "github.com/paddock-dev/paddock/control/controlpb"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/platform/wake"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

const (
	maxBatch = 64  // thread events in one takeover
	maxID    = 200 // bytes of an id in the contract
)

// receiveEvents stores the Node's events in Cloud, in order, and then has them acknowledged. A
// batch is what arrived while the previous one was being stored. Nothing else is buffered, so the
// link's flow control bounds the memory that a Node can take.
func (n *node) receiveEvents(ctx context.Context, l *link, acks *acks) error {
	stream, err := l.Events(ctx)
	if err != nil {
		return linkError(err)
	}
	defer stream.Close()
	var batch []nodelink.Event
	flush := func() error {
		if len(batch) == 0 {
			return nil
		}
		if err := n.takeOver(ctx, batch); err != nil {
			return err
		}
		acks.add(batch[0].ExecutionID, batch[len(batch)-1].Sequence)
		batch = nil
		return nil
	}
	for {
		e, err := stream.Next()
		if err != nil {
			return linkError(err)
		}
		if len(batch) > 0 && (e.Result != nil || e.ExecutionID != batch[0].ExecutionID) {
			if err := flush(); err != nil {
				return err
			}
		}
		if batch = append(batch, e); e.Result != nil || len(batch) == maxBatch || !stream.Ready() {
			if err := flush(); err != nil {
				return err
			}
		}
	}
}

// takeOver stores one result, or consecutive thread records of one execution. It retries Cloud's internal
// errors, because dropping the link would also interrupt the agent's model requests.
func (n *node) takeOver(ctx context.Context, events []nodelink.Event) error {
	for delays := backoff.New(100*time.Millisecond, 10*time.Second); ; {
		record, err := n.ownExecution(ctx, events[0].ExecutionID)
		switch {
		case err != nil:
		case events[0].Result != nil:
			err = n.takeOverResult(ctx, record, events[0])
		default:
			err = n.takeOverRecords(ctx, record, events)
		}
		switch class := fault.Of(err).Class; {
		case err == nil || ctx.Err() != nil:
			return err
		case class == fault.ClassInvalid || isAny(err, fault.NotFound, fault.ReceiptConflict, fault.ResultConflict, fault.DispatchConflict, fault.InvalidPluginEvidence):
			return fault.New(fault.NodeProtocolError, "event %d of execution %.64q was rejected (%s)", events[0].Sequence, events[0].ExecutionID, printable(err.Error()))
		}
		n.log.WarnContext(ctx, "failed to store a Node's events; retrying", logs.Err(err))
		if err := delays.Wait(ctx); err != nil {
			return err
		}
	}
}

// ownExecution returns an execution of this Node. A Node must not write to another's thread.
func (n *node) ownExecution(ctx context.Context, id string) (*pb.ExecutionRecord, error) {
	if x := n.pending(id); x != nil {
		return x.record, nil
	}
	response, err := n.cloud.GetDispatch(ctx, &pb.GetDispatchRequest{ExecutionId: fault.Clip(id, maxID)})
	if err == nil && response.GetRecord().GetNodeId() != n.id {
		return nil, fault.New(fault.NotFound, "the execution was not sent to this Node")
	}
	return response.GetRecord(), err
}

func (n *node) takeOverRecords(ctx context.Context, record *pb.ExecutionRecord, events []nodelink.Event) error {
	if err := fail.Point("controller.events.received"); err != nil {
		return err
	}
	request := &pb.TakeOverThreadEventsRequest{Epoch: n.epoch, OperationId: record.GetOperationId(), ExecutionId: record.GetExecutionId()}
	for _, e := range events {
		event := &pb.ThreadEvent{Sequence: e.Sequence, Record: e.Record, Truncated: e.Truncated}
		if e.TurnID != "" {
			event.TurnId = &e.TurnID
			n.first.Load().end(true) // the agent has started, perhaps without a model
		}
		request.Events = append(request.Events, event)
	}
	if _, err := n.cloud.TakeOverThreadEvents(ctx, request); err != nil {
		return err
	}
	n.metrics.threadEvents.Add(float64(len(events)))
	return fail.Point("controller.events.stored")
}

func (n *node) takeOverResult(ctx context.Context, record *pb.ExecutionRecord, e nodelink.Event) error {
	if err := fail.Point("controller.result.received"); err != nil {
		return err
	}
	o := &outcome{ExecutionResult: decodeResult(record, e.Result), failure: failure{Code: fault.NodeFailed.Name, Message: "the Node reported " + printable(e.Result.Reason)}}
	upstream := n.gateway.Finish(record.GetExecutionId())
	n.copyEgress(ctx, egressTimeout) // before the run settles, so that its summary is complete
	// The explanation is stored first: once the result is, Cloud may remove the sandbox that has it.
	if cause := explanation(e.Result); cause != nil && record.GetResult() == nil {
		if o.failure = nodeFailure(cause); upstream != nil && e.Result.Reason != "interrupted" {
			o.failure = describe(upstream) // the Node saw only its consequence
		}
		if err := n.report(ctx, n.box.GetWorkspaceId(), o.failure, failedPermanently(o.ExecutionResult)); err != nil {
			return err
		}
	}
	if err := n.finishCheck(ctx, record.GetExecutionId(), e.Result.Check); err != nil {
		return err
	}
	raw, err := json.Marshal(e)
	if err != nil {
		return err
	}
	_, err = n.cloud.TakeOverNodeEvent(ctx, &pb.TakeOverNodeEventRequest{
		Epoch: n.epoch, OperationId: record.GetOperationId(), ExecutionId: record.GetExecutionId(), Sequence: e.Sequence, Result: o.ExecutionResult, Event: raw,
	})
	if errors.Is(err, fault.ResultConflict) && n.recordLate(ctx, record, o.ExecutionResult) {
		err = nil
	}
	if err != nil {
		return err
	}
	n.finish(record.GetExecutionId(), o)
	return fail.Point("controller.result.stored")
}

// recordLate stores a result as a provisioning fact of an abandoned create operation, and reports whether
// Cloud accepted it.
func (n *node) recordLate(ctx context.Context, record *pb.ExecutionRecord, result *pb.ExecutionResult) bool {
	_, err := n.cloud.RecordProvisioningFact(ctx, &pb.RecordProvisioningFactRequest{
		Epoch: n.epoch, OperationId: record.GetOperationId(),
		Fact: &pb.RecordProvisioningFactRequest_Execution{Execution: &pb.ExecutionFact{ExecutionId: record.GetExecutionId(), Result: result}},
	})
	return err == nil
}

// explanation returns the error of a result, or that of its first failed plugin, or nil.
func explanation(r *nodelink.Result) *nodelink.Error {
	for _, p := range r.Plugins {
		if r.Error == nil && p.Error != nil {
			return p.Error
		}
	}
	return r.Error
}

// acks sends acknowledgements in the background, so that the next batch does not wait for the Node.
type acks struct {
	due     wake.Signal
	mu      sync.Mutex
	through map[string]uint64 // by execution
}

func newAcks() *acks { return &acks{due: wake.New(), through: map[string]uint64{}} }

func (a *acks) add(executionID string, through uint64) {
	a.mu.Lock()
	a.through[executionID] = through
	a.mu.Unlock()
	a.due.Fire()
}

func (a *acks) send(ctx context.Context, l *link) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-a.due:
		}
		a.mu.Lock()
		due := a.through
		a.through = map[string]uint64{}
		a.mu.Unlock()
		for id, through := range due {
			bounded, cancel := context.WithTimeout(ctx, nodeTimeout)
			err := l.Ack(bounded, nodelink.Ack{ExecutionID: id, Through: through})
			cancel()
			if err != nil {
				return linkError(err)
			}
		}
	}
}
