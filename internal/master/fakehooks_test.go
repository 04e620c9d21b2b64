package master_test

import (
	"context"
	"io"
	"net/http"

	"google.golang.org/grpc"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// hooks let a test watch, delay and refuse the calls to a fakeHost. Only report runs under the host's lock.
type hooks struct {
	ensure  func(ctx context.Context) error    // before an artifact is fetched
	fetched func()                             // after it
	create  func(ctx context.Context) error    // before a sandbox is made
	made    func() error                       // after it, before the answer
	refuse  func(id string, cpu int64) error   // before a sandbox is made, by what is asked for
	removal func() error                       // before an artifact or a sandbox is removed
	holdOn  func(ctx context.Context)          // before an artifact is removed
	report  func(q *roleapi.HostStatusRequest) // changes a heartbeat

	// before and after see the other calls about a sandbox or a snapshot. An error of before is a refusal that changes
	// nothing, or a call that never arrived. An error of after is a response that was lost.
	before, after func(call, id string) error
}

// step is the host's own handling of a call.
type step func() error

// intercept runs the hooks around a unary call.
func (h *fakeHost) intercept(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (response any, err error) {
	h.Lock()
	hooks := h.hooks
	h.Unlock()
	own := func() (err error) {
		if response, err = handle(ctx, request); err == nil {
			h.recordSecrets(request)
		}
		return err
	}
	switch q := request.(type) {
	case *hostpb.EnsureArtifactRequest:
		var fetched int64
		fetched, err = h.aroundEnsure(ctx, hooks, q, own)
		response = &hostpb.EnsureArtifactResponse{FetchedBytes: fetched}
	case *hostpb.RemoveArtifactRequest:
		h.count("remove_artifact")
		if hooks.holdOn != nil {
			hooks.holdOn(ctx)
		}
		// A response sent at the deadline can still reach a caller whose own timer is late.
		err = inTurn(ctx.Err, hooks.removal, own)
	case *hostpb.CreateSandboxRequest:
		err = h.aroundCreate(ctx, hooks, q, own)
		if made, ok := response.(*hostpb.CreateSandboxResponse); ok {
			made.Sandbox.StepUs = map[string]int64{"runtime": 1500}
		}
	case *hostpb.DeleteSandboxRequest:
		h.count("delete")
		err = inTurn(hooks.removal, own)
	case *hostpb.ListSandboxesRequest:
		h.count("list")
		err = own()
	case *hostpb.PauseSandboxRequest:
		err = h.around("pause", q.GetSandboxId(), hooks.before, own, hooks.after)
	case *hostpb.ResumeSandboxRequest:
		err = h.around("resume", q.GetSandboxId(), hooks.before, own, hooks.after)
	case *hostpb.RollbackSandboxRequest:
		err = h.around("rollback", q.GetSandboxId(), hooks.before, own, hooks.after)
	case *hostpb.CreateSnapshotRequest:
		h.locked(func(h *fakeHost) { h.clones = max(h.clones, q.GetClones()) })
		err = h.around("snapshot", q.GetSandboxId(), hooks.before, own, hooks.after)
	case *hostpb.GetSandboxRequest:
		err = h.around("get", q.GetSandboxId(), hooks.before, own, nil)
	case *hostpb.UpdateSandboxRequest:
		err = h.around("update", q.GetSandboxId(), hooks.before, own, nil)
	case *hostpb.ResizeSandboxRequest:
		err = h.around("resize", q.GetSandboxId(), hooks.before, own, nil)
	case *hostpb.DeleteSnapshotRequest:
		err = h.around("delete_snapshot", q.GetSnapshotId(), hooks.before, own, nil)
	default:
		err = own()
	}
	return response, serve.GRPCError(err)
}

// inTurn runs the steps that are not nil, until one fails.
func inTurn(steps ...step) error {
	for _, s := range steps {
		if s == nil {
			continue
		}
		if err := s(); err != nil {
			return err
		}
	}
	return nil
}

func (h *fakeHost) around(call, id string, before func(call, id string) error, own step, after func(call, id string) error) error {
	h.count(call)
	if before != nil {
		if err := before(call, id); err != nil {
			return err
		}
	}
	if err := own(); err != nil || after == nil {
		return err
	}
	return after(call, id)
}

func (h *fakeHost) aroundCreate(ctx context.Context, hooks hooks, q *hostpb.CreateSandboxRequest, own step) error {
	h.count("create")
	if hooks.refuse != nil {
		if err := hooks.refuse(q.GetSandboxId(), q.GetResources().GetMilliCpu()); err != nil {
			return err
		}
	}
	if hooks.create != nil {
		if err := hooks.create(ctx); err != nil {
			return err
		}
	}
	h.locked(func(h *fakeHost) { h.created = append(h.created, q) })
	return inTurn(own, hooks.made)
}

// aroundEnsure downloads the artifact, as a cubelet does, and returns its size.
func (h *fakeHost) aroundEnsure(ctx context.Context, hooks hooks, q *hostpb.EnsureArtifactRequest, own step) (int64, error) {
	h.count("ensure")
	h.locked(func(h *fakeHost) { h.ensured = append(h.ensured, q) })
	if hooks.ensure != nil {
		if err := hooks.ensure(ctx); err != nil {
			return 0, err
		}
	}
	size, err := fetch(ctx, q)
	if err != nil {
		return 0, err
	}
	if hooks.fetched != nil {
		hooks.fetched()
	}
	return size, own()
}

func fetch(ctx context.Context, q *hostpb.EnsureArtifactRequest) (int64, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, q.GetUrl(), nil)
	if err != nil {
		return 0, err
	}
	r.Header.Set(roleapi.HeaderArtifactToken, q.GetToken())
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return 0, fault.Wrap(fault.PeerUnavailable, err, "download")
	}
	defer answer.Body.Close()
	data, err := io.ReadAll(answer.Body)
	if err != nil || answer.StatusCode != http.StatusOK {
		return 0, fault.New(fault.ArtifactNotFound, "download: HTTP %d", answer.StatusCode)
	}
	if sum(data) != q.GetSha256() || int64(len(data)) != q.GetSizeBytes() {
		return 0, fault.New(fault.ArtifactCorrupt, "download of %s", q.GetArtifactId())
	}
	return int64(len(data)), nil
}

// once returns an error the first time and nil later.
func once(err error) func() error {
	return func() error {
		e := err
		err = nil
		return e
	}
}

// on is a knob that meets one call.
func on(call string, do func() error) func(string, string) error {
	return func(met, _ string) error {
		if met != call {
			return nil
		}
		return do()
	}
}
