package cubelet_test

import (
	"net/http"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/paddock-dev/paddock/internal/sandboxes/envdpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/test/testkit"
)

func TestStartCommandExitIsReported(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open().withImage()
	const line = "paddock: start command exited with status 7\n"
	reported := func(when, id string) {
		t.Helper()
		var exit *hostpb.StartExit
		testkit.Eventually(t, when+": the exit is reported", func() bool {
			s, err := f.get(id)
			check(t, err)
			exit = s.GetStartExit()
			return exit != nil
		})
		if exit.GetExitCode() != 7 || exit.GetSignal() != "" || exit.GetEndedAt() == nil {
			t.Errorf("%s: %v", when, exit)
		}
		if log, err := f.logs(f.ctx(), id, 0, false); err != nil || strings.Count(log, line) != 1 {
			t.Errorf("%s: log %q, %v", when, log, err)
		}
	}
	r := request()
	r.Command, r.AccessToken = []string{"probe", "exit", "7"}, "first"
	id := f.create(r).GetSandboxId()
	reported("after the create", id)

	snapshot := f.snapshot(id, true).GetSnapshotId()
	r = request()
	r.SnapshotId, r.AccessToken = snapshot, "second"
	clone := f.create(r).GetSandboxId()
	reported("in a clone", clone)
	if log, err := f.logs(f.ctx(), clone, 1, false); err != nil || log != line {
		t.Errorf("the last line of a clone's log: %q, %v", log, err)
	}
	f.delete(clone)
	f.dropSnapshot(snapshot)

	check(t, f.pause(id, 2, true))
	check(t, f.resume(id, 3))
	reported("after a resume", id)
	f.delete(id)
}

func TestStartExitOfAGuestWithOnlyEnvdRoutes(t *testing.T) {
	ended := func(code int32, text string) http.HandlerFunc {
		return func(rw http.ResponseWriter, _ *http.Request) {
			writeEvents(rw, &envdpb.ProcessEvent{Event: &envdpb.ProcessEvent_End{End: &envdpb.ProcessEvent_EndEvent{ExitCode: code, Error: &text}}})
		}
	}
	forgotten := func(rw http.ResponseWriter, _ *http.Request) {
		rw.Header().Set("Content-Type", "application/connect+proto")
		writeEnvelope(rw, 2, []byte(`{"error":{"code":"not_found"}}`))
	}
	for name, c := range map[string]struct {
		running []*envdpb.ProcessInfo
		connect http.HandlerFunc
		want    *hostpb.StartExit
	}{
		"running":   {[]*envdpb.ProcessInfo{{Tag: proto.String("start")}}, forgotten, nil},
		"exited":    {nil, ended(7, "exit status 7"), &hostpb.StartExit{ExitCode: 7}},
		"killed":    {nil, ended(-1, "signal: killed"), &hostpb.StartExit{ExitCode: 137, Signal: "killed"}},
		"forgotten": {nil, forgotten, &hostpb.StartExit{ExitCode: -1}},
	} {
		mux := http.NewServeMux()
		mux.Handle(envdpb.ProcessConnectProcedure, c.connect)
		mux.HandleFunc(envdpb.ProcessListProcedure, func(rw http.ResponseWriter, _ *http.Request) {
			b, _ := proto.Marshal(&envdpb.ListResponse{Processes: c.running})
			rw.Header().Set("Content-Type", "application/proto")
			_, _ = rw.Write(b) // the reader reports a failure
		})
		g, _ := fakeGuest(t, mux.ServeHTTP)
		if got := g.StartExit(t.Context(), true); !proto.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestDeadKernelIsNotReportedAsRunning(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open().withImage()
	for r, want := range map[*hostpb.CreateSandboxRequest]hostpb.SandboxState{throwaway(): isExited, request(): hostpb.SandboxState_SANDBOX_STATE_PAUSING} {
		id := f.create(r).GetSandboxId()
		restore := f.cube.HideKernel(id)
		s, err := f.get(id)
		restore()
		check(t, err)
		if s.GetState() != want || s.GetReason() == "" {
			t.Errorf("state %s, want %s; reason %q", s.GetState(), want, s.GetReason())
		}
		f.delete(id)
	}
}
