package control_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"uuid"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/paddock-dev/paddock/control/controlclient"
	pb "github.com/paddock-dev/paddock/control/controlpb"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/test/service"
)

const (
	loadWriters    = 32
	loadWorkspaces = 20 // so some have one writer, and some two rivals
	phaseWrites    = 100
)

// Group commit as a controller sees it (ADR 0013): two processes on one
// MariaDB, under writers that compete, cancel, resend and replay.
func TestLoadSurvivesTakeoversAndKills(t *testing.T) {
	database := service.OwnMariaDB(t)
	l := startLoad(t, database.DSN)
	l.progress()
	l.takeOver()
	l.progress()
	l.clouds[1].restart("")
	l.clients[1].Store(l.clouds[1].Client)
	l.progress()
	database.Kill(t)
	database.Start(t)
	l.progress()
	l.audit()
}

// load is a controller whose writers fail clones, one after the other.
type load struct {
	*cloud  // the first; writers use only its t and ctx
	clouds  [2]*cloud
	clients [2]atomic.Pointer[client]
	db      *store.Store
	sites   []site
	stop    func() // returns when every writer has finished its round

	epoch   atomic.Int64
	written atomic.Int64              // acknowledged submissions
	deposed [loadWriters]atomic.Int64 // the last epoch at which each writer was refused as stale
	rows    sync.Map                  // "table id": whether it must exist, or must not
	beats   sync.Map                  // the Node versions that heartbeats have replaced
}

// site is a Workspace at its clone step. Its Node has the id of its sandbox.
type site struct{ operation, sandbox string }

func startLoad(t *testing.T, dsn string) *load {
	l := &load{}
	for i := range l.clouds {
		l.clouds[i] = newCloud(t, "PADDOCK_DATABASE_DSN="+dsn, "PADDOCK_LOG_LEVEL=error")
		l.clients[i].Store(l.clouds[i].Client)
	}
	l.cloud = l.clouds[0]
	var err error
	l.db, err = store.Open(l.ctx, store.Options{DSN: dsn})
	check(t, err)
	t.Cleanup(func() { _ = l.db.Close() }) // some of its connections were killed
	l.epoch.Store(l.acquireNext())
	for range loadWorkspaces {
		l.sites = append(l.sites, l.provision(l.epoch.Load()))
	}
	var writers sync.WaitGroup
	var stopped atomic.Bool
	l.stop = func() { stopped.Store(true); writers.Wait() }
	t.Cleanup(l.stop)
	for i := range loadWriters {
		writers.Go(func() {
			for !stopped.Load() && l.ctx.Err() == nil {
				l.round(i, l.epoch.Load())
			}
		})
	}
	return l
}

// as names the controller instance that holds epoch.
func (l *load) as(epoch int64) context.Context {
	return metadata.AppendToOutgoingContext(l.ctx, controlclient.MetadataInstance, fmt.Sprint(epoch))
}

func (l *load) acquireNext() int64 {
	got, _, err := resend(l.as(l.epoch.Load()+1), l, (*client).AcquireLease, &pb.AcquireLeaseRequest{})
	check(l.t, err)
	return got.GetLease().GetEpoch()
}

func (l *load) claim(epoch int64) *pb.Operation {
	got, _, err := resend(l.as(epoch), l, (*client).ClaimOperation, &pb.ClaimOperationRequest{Epoch: epoch})
	check(l.t, err)
	return got.GetSnapshot().GetOperation()
}

func (l *load) provision(epoch int64) site {
	ctx, p, op := l.as(epoch), l.createProject(uuid.New().String()), l.claim(epoch)
	planned, err := l.PlanEffect(ctx, &pb.PlanEffectRequest{
		Epoch: epoch, OperationId: op.GetId(), Version: op.GetVersion(), Kind: pb.EffectKind_EFFECT_KIND_SANDBOX_ENSURE, WorkspaceId: p.Workspace.ID,
	})
	check(l.t, err)
	s := site{op.GetId(), planned.GetEffect().GetId()}
	ensured := &pb.EffectEvidence_SandboxEnsured{SandboxEnsured: &pb.SandboxEnsured{SandboxInstanceId: s.sandbox, NodeId: s.sandbox}}
	recorded, err := l.RecordEffectResult(ctx, &pb.RecordEffectResultRequest{
		Epoch: epoch, OperationId: s.operation, Version: planned.GetOperation().GetVersion(), EffectId: s.sandbox,
		State: pb.EffectState_EFFECT_STATE_SUCCEEDED, ExternalId: s.sandbox, Evidence: &pb.EffectEvidence{Evidence: ensured},
	})
	check(l.t, err)
	_, err = l.RegisterNode(ctx, s.registration(epoch))
	check(l.t, err)
	op = recorded.GetOperation()
	for range 2 {
		next, err := l.AdvanceOperation(ctx, &pb.AdvanceOperationRequest{Epoch: epoch, OperationId: s.operation, Version: op.GetVersion()})
		check(l.t, err)
		op = next.GetOperation()
	}
	return s
}

func (s site) node() *pb.NodeIdentity {
	return &pb.NodeIdentity{NodeId: s.sandbox, NodeIncarnationId: "1"}
}

func (s site) registration(epoch int64) *pb.RegisterNodeRequest {
	return &pb.RegisterNodeRequest{Epoch: epoch, SandboxInstanceId: s.sandbox, Generation: 1, Node: s.node(), ProtocolVersion: 1}
}

// round dispatches a clone and ends it. If that is refused, it clears what may be
// in the way: a silent Node, or the execution of a rival or of an abandoned call.
func (l *load) round(writer int, epoch int64) {
	ctx, s, id := l.as(epoch), l.sites[writer%len(l.sites)], uuid.New().String()
	_, doubt, err := submit(ctx, l, (*client).RecordDispatch, &pb.RecordDispatchRequest{
		SubmissionId: id, Epoch: epoch, OperationId: s.operation, ExecutionId: id, NodeId: s.sandbox,
		Input: &pb.ExecutionInput{Spec: &pb.ExecutionInput_Clone{Clone: &pb.CloneSpec{Repository: repository, Branch: "main"}}},
	}, fault.DispatchConflict)
	if err == nil || !doubt {
		l.rows.Store("execution "+id, err == nil)
	}
	switch {
	case err == nil:
		l.end(s, epoch, id)
	case fault.Of(err) == fault.StaleController:
		l.deposed[writer].Store(epoch)
		for l.epoch.Load() == epoch && ctx.Err() == nil {
			backOff(ctx)
		}
	default:
		l.heartbeat(s, epoch)
		pending, _, _ := resend(ctx, l, (*client).ListPendingDispatches, &pb.ListPendingDispatchesRequest{NodeId: s.sandbox})
		for _, e := range pending.GetRecords() {
			l.end(s, epoch, e.GetExecutionId())
		}
	}
}

func (l *load) end(s site, epoch int64, execution string) {
	failed := &pb.ExecutionResult_CloneFailed{CloneFailed: &pb.CloneFailed{Reason: pb.CloneFailureReason_CLONE_FAILURE_REASON_INTERRUPTED}}
	_, _, err := submit(l.as(epoch), l, (*client).TakeOverNodeEvent, &pb.TakeOverNodeEventRequest{
		SubmissionId: uuid.New().String(), Epoch: epoch, OperationId: s.operation, ExecutionId: execution, Sequence: 1, Event: []byte("{}"),
		Result: &pb.ExecutionResult{Node: s.node(), Outcome: failed},
	})
	if err == nil {
		l.rows.Store(fmt.Sprintf("receipt %s/%020d", execution, 1), true)
	}
}

// heartbeat is the write whose repetition only its submission id makes harmless.
func (l *load) heartbeat(s site, epoch int64) {
	known, _, err := resend(l.as(epoch), l, (*client).RegisterNode, s.registration(epoch))
	if err != nil {
		return
	}
	n := known.GetNode()
	_, _, err = submit(l.as(epoch), l, (*client).ReportNodeStatus, &pb.ReportNodeStatusRequest{
		SubmissionId: uuid.New().String(), Epoch: epoch, NodeInstanceId: n.GetId(), Version: n.GetVersion(),
		Connection: pb.NodeConnection_NODE_CONNECTION_CONNECTED, Initialized: true,
	}, fault.VersionConflict)
	if err != nil {
		return
	}
	if _, twice := l.beats.Swap(fmt.Sprint(n.GetId(), n.GetVersion()), true); twice {
		l.t.Errorf("two heartbeats replaced %v", n)
	}
}

type method[R, A proto.Message] func(*client, context.Context, R, ...grpc.CallOption) (A, error)

// submit is resend that sometimes adds a cancelled try, a concurrent twin or a replay.
func submit[R, A proto.Message](ctx context.Context, l *load, rpc method[R, A], req R, refusals ...*fault.Code) (_ A, doubt bool, _ error) {
	const cancelled, twin, replay = 0, 1, 2
	extra := rand.IntN(12)
	var other A
	var second sync.WaitGroup
	switch extra {
	case cancelled:
		brief, cancel := context.WithTimeout(ctx, rand.N(time.Millisecond<<rand.IntN(8)))
		other, _, _ = resend(brief, l, rpc, req, refusals...)
		cancel()
	case twin:
		second.Go(func() { other, _, _ = resend(ctx, l, rpc, req, refusals...) })
	}
	answer, doubt, err := resend(ctx, l, rpc, req, refusals...)
	second.Wait()
	if fault.Of(err) == fault.VersionConflict && other.ProtoReflect().IsValid() { // a version never comes back
		l.t.Errorf("%v was both accepted and refused", req)
	}
	if err != nil {
		return answer, doubt || extra == cancelled || extra == twin, err
	}
	l.written.Add(1)
	if extra == replay {
		other, _, _ = resend(ctx, l, rpc, req)
	}
	if other.ProtoReflect().IsValid() && !proto.Equal(answer, other) {
		l.t.Errorf("%v has two answers:\n%v\n%v", req, answer, other)
	}
	return answer, false, nil
}

var transient = []*fault.Code{fault.StoreUnavailable, fault.PeerUnavailable, fault.DeadlineExceeded, fault.Cancelled}

// resend tries either process until req is decided; doubt says that an earlier try
// may have been committed. Any refusal but those listed and a lost lease fails the test.
func resend[R, A proto.Message](ctx context.Context, l *load, rpc method[R, A], req R, refusals ...*fault.Code) (_ A, doubt bool, _ error) {
	for ; ; doubt = true {
		answer, err := rpc(l.clients[rand.IntN(len(l.clients))].Load(), ctx, req)
		err = controlclient.DecodeError(err)
		switch code := fault.Of(err); {
		case err == nil, ctx.Err() != nil, code == fault.StaleController, slices.Contains(refusals, code):
			return answer, doubt, err
		case !slices.Contains(transient, code):
			l.t.Errorf("%T: %v", req, err)
			return answer, true, err
		}
		backOff(ctx)
	}
}

func backOff(ctx context.Context) {
	select {
	case <-ctx.Done():
	case <-time.After(rand.N(100 * time.Millisecond)):
	}
}

// column returns the one column of a query.
func (l *load) column(query string) (values []string) {
	l.t.Helper()
	check(l.t, l.db.View(l.ctx, func(tx *store.Tx) (err error) {
		values, err = store.Collect(l.ctx, tx, func(row store.Scanner) (v string, _ error) {
			err := row.Scan(&v)
			return v, err
		}, query)
		return err
	}))
	return values
}

func (l *load) none(what, query string) {
	l.t.Helper()
	if found := l.column(query); len(found) > 0 {
		l.t.Fatalf("%s: %v", what, found)
	}
}

// until watches what MySQL has no unique key for, while it waits.
func (l *load) until(done func() bool) {
	l.t.Helper()
	for ; !done(); backOff(l.ctx) {
		l.none("two pending executions", `SELECT live_workspace_id FROM execution WHERE live_workspace_id > '' GROUP BY 1 HAVING COUNT(*) > 1`)
		if l.t.Failed() {
			l.t.FailNow()
		}
	}
}

var grouped = regexp.MustCompile(`group_calls_total\{outcome="committed"\} [1-9]`)

// progress waits for phaseWrites more, and until each process has committed a group.
func (l *load) progress() {
	l.t.Helper()
	goal := l.written.Load() + phaseWrites
	l.until(func() bool { return l.written.Load() >= goal })
	for _, c := range l.clouds {
		l.until(func() bool { return grouped.MatchString(c.get("/metrics")) })
	}
}

// takeOver deposes the writers, and gives them the new epoch once all have noticed.
func (l *load) takeOver() {
	const counts = `SELECT COUNT(*) FROM submission UNION ALL SELECT SUM(rev) FROM execution`
	epoch := l.acquireNext()
	before := l.column(counts)
	for i := range l.deposed {
		l.until(func() bool { return l.deposed[i].Load() == epoch-1 })
	}
	if after := l.column(counts); !slices.Equal(before, after) {
		l.t.Fatalf("a deposed epoch wrote: %v, then %v", before, after)
	}
	for claimed := map[string]bool{}; len(claimed) < len(l.sites); {
		if op := l.claim(epoch); op != nil {
			claimed[op.GetId()] = true
		}
	}
	l.epoch.Store(epoch)
}

// audit stops the writers, and compares what they were told with the database.
func (l *load) audit() {
	l.stop()
	stored := l.column(`SELECT CONCAT('execution ', id) FROM execution UNION ALL SELECT CONCAT('receipt ', id) FROM receipt ORDER BY 1`)
	for row, want := range l.rows.Range {
		if _, found := slices.BinarySearch(stored, row.(string)); found != want {
			l.t.Errorf("%s: acknowledged %t, stored %t", row, want, found)
		}
	}
	l.none("two executions with one predecessor",
		`SELECT workspace_id FROM execution GROUP BY 1, JSON_VALUE(CONVERT(body USING utf8mb4), _utf8mb4'$.Previous') HAVING COUNT(*) > 1`)
	l.none("a result written twice, or apart from its receipt",
		`SELECT e.id FROM execution e LEFT JOIN receipt r ON r.id = CONCAT(e.id, '/', LPAD(1, 20, 0)) WHERE e.rev <> 1 + COALESCE(r.rev, 0)`)
}
