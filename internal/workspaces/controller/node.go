package controller

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	pb "github.com/paddock-dev/paddock/control/controlpb"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/workspaces/controller/gateway"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

const (
	// nodeTimeout bounds a handshake with a Node, and each call to it.
	nodeTimeout = time.Minute
	// downAfter is how long a link may be down before Cloud and waiting steps are notified. The delay lets
	// control sessions survive a restart of the master or the cubelet.
	downAfter = 5 * time.Second
)

// errNodeClosed means that the controller is done with a Node, because its sandbox is ending.
var errNodeClosed = errors.New("the sandbox is being removed")

// node keeps the link to the Node of one sandbox, and passes bindings, executions and events over it.
type node struct {
	*term
	id    string
	box   *pb.SandboxRecord
	log   *slog.Logger
	ctx   context.Context // executions outlive links, and end with the node
	stop  context.CancelFunc
	token string // of the guest; used only by run

	reporting sync.Mutex     // held during each call that changes the record's version
	record    *pb.NodeRecord // the registered incarnation, or nil

	settingUp sync.Mutex // held during each step of a setup
	pastSetup string     // a session whose setup is known to be over

	preloadOnce sync.Once
	first       atomic.Pointer[firstAttempt] // nil unless other runs may wait for this one

	servesRun     atomic.Bool         // it has had a session or a delivery
	copyingEgress *semaphore.Weighted // guards copiedEgress
	copiedEgress  [32]byte            // digest of the log that Cloud has

	mu         sync.Mutex
	changed    chan struct{} // closed and replaced at each update
	link       *link         // nil while there is none
	down       error         // set if the link has been down for a while, or permanently
	offered    *pb.RuntimeBinding
	bound      *pb.RuntimeBinding    // the last one acknowledged to Cloud
	executions map[string]*execution // those that Cloud has no result for
}

// link is a connection to one incarnation of a Node.
type link struct {
	*nodelink.Client
	incarnation string
	revision    int    // of the protocol
	instanceID  string // of the incarnation's record in Cloud
}

// update changes the node's state under its lock, and wakes those that wait for a change.
func (n *node) update(change func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	change()
	close(n.changed)
	n.changed = make(chan struct{})
}

// await returns when done, which is called under the node's lock, is true.
func (n *node) await(ctx context.Context, done func() bool) error {
	for {
		n.mu.Lock()
		ok, changed := done(), n.changed
		n.mu.Unlock()
		if ok {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		}
	}
}

// awaitUp is like await, but fails when the Node is down.
func (n *node) awaitUp(ctx context.Context, done func() bool) error {
	var down error
	err := n.await(ctx, func() bool {
		if done() {
			return true
		}
		down = n.down
		return down != nil
	})
	if err != nil {
		return err
	}
	return down
}

func (n *node) awaitLink(ctx context.Context) (l *link, err error) {
	err = n.awaitUp(ctx, func() bool {
		l = n.link
		return l != nil
	})
	return l, err
}

// run connects to the Node until ctx ends, its sandbox is gone, or it proves unusable.
func (n *node) run(ctx context.Context) {
	final := errNodeClosed
	defer n.update(func() { n.down = final })
	delays, lost := backoff.New(10*time.Millisecond, time.Second), time.Now()
	for reported := false; ; {
		linked, err := n.connectAndServe(ctx)
		n.token = "" // the next attempt asks the master, which also says whether the sandbox is gone
		if !linked.IsZero() {
			lost, reported = time.Now(), false
			if lost.Sub(linked) > downAfter {
				delays.Reset()
			}
		}
		switch {
		case ctx.Err() != nil:
			return
		case errors.Is(err, fault.SandboxGone):
			if n.reportLost(ctx, n.box, err) == nil {
				return
			}
		case errors.Is(err, fault.GuestOutdated):
			final = err // the node step reports it
			return
		case errors.Is(err, fault.NodeProtocolError):
			n.giveUp(ctx, err)
			final = err
			return
		case !linked.IsZero():
			n.log.InfoContext(ctx, "lost the link to a Node; reconnecting", logs.Err(err))
		case time.Since(lost) >= downAfter:
			n.update(func() { n.down = err })
			if !reported {
				n.log.WarnContext(ctx, "cannot connect to a Node; retrying", logs.Err(err))
				reported = n.reportDisconnected(ctx) == nil
			}
		}
		if delays.Wait(ctx) != nil {
			return
		}
	}
}

// giveUp reports a Node whose events Cloud rejects, which ends its run. Cloud also rejects the events of a
// sandbox that was force stopped, which is not a failure.
func (n *node) giveUp(ctx context.Context, cause error) {
	if live, err := n.findLive(ctx); err != nil || live == nil {
		return
	}
	err := errors.Join(n.report(ctx, n.box.GetWorkspaceId(), describe(cause), true), n.reportDisconnected(ctx))
	n.log.ErrorContext(ctx, "gave up on a Node", logs.Err(errors.Join(cause, err)))
}

// connectAndServe runs one link until it fails. linked is when it was established, if it was.
func (n *node) connectAndServe(ctx context.Context) (linked time.Time, err error) {
	ctx, cancel := context.WithCancel(ctx) // closes both connections
	defer cancel()
	timeout := time.AfterFunc(nodeTimeout, cancel)
	l, gatewayConn, welcome, err := n.handshake(ctx)
	if !timeout.Stop() {
		err = fault.New(fault.GuestUnreachable, "the Node of sandbox %s did not respond within %s", n.box.GetSubstrateSandboxId(), nodeTimeout)
	}
	if l != nil {
		defer l.Close()
	}
	if err == nil {
		err = n.adopt(ctx, l, welcome)
	}
	if err != nil {
		return linked, err
	}
	linked = time.Now()
	n.metrics.links.Inc()
	n.metrics.nodes.Inc()
	defer n.metrics.nodes.Dec()
	n.update(func() { n.link, n.down = l, nil })
	defer n.update(func() { n.link = nil })
	n.bindings.Fire()

	g, ctx := errgroup.WithContext(ctx)
	context.AfterFunc(ctx, cancel)
	acks := newAcks()
	g.Go(func() error { return n.receiveEvents(ctx, l, acks) })
	g.Go(func() error { return acks.send(ctx, l) })
	g.Go(func() error { return n.applyBindings(ctx, l) })
	g.Go(func() error { return n.startExecutions(ctx, l) })
	g.Go(func() error { return n.sendHeartbeats(ctx, l) })
	g.Go(func() error { return n.followEgress(ctx) })
	g.Go(func() error {
		nodelink.Serve(ctx, gatewayConn, n.gateway.Handler(gateway.Scope{
			Epoch: n.epoch, WorkspaceID: n.box.GetWorkspaceId(), Execution: n.gatewayExecution,
			Internet: n.hasInternet, AdvanceSetup: n.advanceSetup, AdmitModel: n.admitModel, Preload: n.queuePreload,
		}))
		return linkError(errors.New("the gateway link closed"))
	})
	return linked, g.Wait()
}

// handshake opens both links and sends Hello. The links close when ctx ends.
func (n *node) handshake(ctx context.Context) (l *link, gatewayConn net.Conn, welcome nodelink.Welcome, err error) {
	if n.token == "" {
		if n.token, err = n.substrate.AccessToken(ctx, n.box.GetSubstrateSandboxId()); err != nil {
			return nil, nil, welcome, err
		}
	}
	var g errgroup.Group
	g.Go(func() (err error) {
		gatewayConn, err = n.dial(ctx, nodelink.LinkGateway)
		return err
	})
	g.Go(func() error {
		conn, err := n.dial(ctx, nodelink.LinkControl)
		if err != nil {
			return err
		}
		control, err := nodelink.NewClient(ctx, conn)
		if err != nil {
			return linkError(err)
		}
		l = &link{Client: control}
		welcome, err = control.Hello(ctx, n.id)
		l.incarnation, l.revision = welcome.Incarnation, welcome.Revision
		return linkError(err)
	})
	if err = g.Wait(); err == nil && welcome.Version != nodelink.Version {
		err = n.substrate.OutdatedGuest(ctx, n.box.GetSubstrateSandboxId(), "run a Node")
	}
	if err == nil {
		err = fail.Point("controller.node.connected")
	}
	return l, gatewayConn, welcome, err
}

func (n *node) dial(ctx context.Context, kind string) (net.Conn, error) {
	sandboxID := n.box.GetSubstrateSandboxId()
	stream, err := n.substrate.DialGuest(ctx, sandboxID)
	if isAny(err, fault.SandboxGone, fault.SandboxNotFound) {
		// Only the sandbox's state proves that it has terminated. The next attempt checks it.
		return nil, fault.New(fault.GuestUnreachable, "connect to sandbox %s (%v)", sandboxID, err)
	}
	if err != nil {
		return nil, err
	}
	conn, err := nodelink.Open(ctx, stream, kind, n.epoch, n.token)
	if errors.Is(err, nodelink.ErrOldGuest) {
		return nil, n.substrate.OutdatedGuest(ctx, sandboxID, "run a Node")
	}
	return conn, linkError(err)
}

// adopt registers the incarnation and loads the executions that Cloud awaits from the Node.
func (n *node) adopt(ctx context.Context, l *link, welcome nodelink.Welcome) error {
	records, err := allPages(func(token string) ([]*pb.ExecutionRecord, string, error) {
		page, err := n.cloud.ListPendingDispatches(ctx, &pb.ListPendingDispatchesRequest{NodeId: n.id, PageToken: token})
		return page.GetRecords(), page.GetNextPageToken(), err
	})
	if err != nil {
		return err
	}
	for _, record := range records {
		n.track(record)
	}
	n.update(func() {
		n.bound = nil
		for id, x := range n.executions {
			x.started = slices.Contains(welcome.Unfinished, id)
		}
	})
	return n.register(ctx, l)
}

// linkError wraps the error of a call to a Node in one of the controller's fault codes, so that a Node
// cannot choose how the controller reacts. It returns nil for nil.
func linkError(err error) error {
	if rejection, ok := errors.AsType[*nodelink.Error](err); ok {
		f := nodeFailure(rejection)
		return fault.New(fault.NodeFailed, "the Node reported %s (%s)", f.Code, f.Message)
	}
	if err != nil {
		return fault.New(fault.GuestUnreachable, "the link to the Node failed (%s)", printable(err.Error()))
	}
	return nil
}

// callNode makes one call to a Node. Its error is fault.NodeFailed if the Node rejected the call,
// and fault.GuestUnreachable if the link is broken.
func callNode[In, Out any](ctx context.Context, call func(context.Context, In) (Out, error), in In) (Out, error) {
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	out, err := call(ctx, in)
	return out, linkError(err)
}

func (l *link) status(ctx context.Context) (nodelink.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	status, err := l.Status(ctx)
	return status, linkError(err)
}
