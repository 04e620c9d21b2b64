package cubelet_test

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/guestclient"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime/runtimetest"
	"github.com/paddock-dev/paddock/internal/sandboxes/envdpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/test/testkit"
)

// fakeGuest returns a client for a guest that the given handler implements.
func fakeGuest(t *testing.T, handler http.HandlerFunc) (g *guestclient.Client, url string) {
	t.Helper()
	s := httptest.NewServer(handler)
	t.Cleanup(s.Close)
	return guestclient.NewWithURL(s.URL, ""), s.URL
}

// launch runs a start command and closes its event stream.
func launch(ctx context.Context, g *guestclient.Client) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	writeEvents, err := g.Launch(ctx, []string{"x"})
	if err != nil {
		return err
	}
	return writeEvents.Close()
}

// writeEvents writes a Connect stream of messages, followed by its end-of-stream frame.
func writeEvents(rw http.ResponseWriter, messages ...*envdpb.ProcessEvent) {
	rw.Header().Set("Content-Type", "application/connect+proto")
	for _, e := range messages {
		b, _ := proto.Marshal(&envdpb.StartResponse{Event: e})
		writeEnvelope(rw, 0, b)
	}
	writeEnvelope(rw, 2, []byte("{}"))
}

func writeEnvelope(rw http.ResponseWriter, flags byte, b []byte) {
	head := binary.BigEndian.AppendUint32([]byte{flags}, uint32(len(b))) // test messages fit in 32 bits
	_, _ = rw.Write(append(head, b...))                                  // the client reports any failure
}

func TestEmptyGuestResponse(t *testing.T) {
	g, _ := fakeGuest(t, func(rw http.ResponseWriter, _ *http.Request) { writeEvents(rw) })
	if err := launch(t.Context(), g); !errors.Is(err, fault.GuestUnreachable) {
		t.Errorf("launch: %v", err)
	}
	if err := g.Check(t.Context(), []string{"x"}); !errors.Is(err, fault.GuestUnreachable) {
		t.Errorf("a probe: %v", err)
	}
	started, _ := fakeGuest(t, func(rw http.ResponseWriter, _ *http.Request) {
		writeEvents(rw, nil, &envdpb.ProcessEvent{}, &envdpb.ProcessEvent{Event: &envdpb.ProcessEvent_Start{}})
	})
	if err := started.Check(t.Context(), []string{"x"}); !errors.Is(err, fault.GuestUnreachable) {
		t.Errorf("a probe that began: %v", err)
	}
}

// The deadline of a create does not apply to its start command.
func TestStartCommandOutlivesCreateDeadline(t *testing.T) {
	t.Parallel()
	limits := make(chan string, 1)
	g, _ := fakeGuest(t, func(rw http.ResponseWriter, r *http.Request) {
		limits <- r.Header.Get("Connect-Timeout-Ms")
		writeEvents(rw, &envdpb.ProcessEvent{})
	})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	check(t, launch(ctx, g))
	if got := <-limits; got != "" {
		t.Errorf("the start command has a timeout of %s ms", got)
	}
	for name, probe := range map[string]bool{"no probe": false, "a probe": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			// The test waits out the deadline, so it takes the shortest that a create meets.
			for timeout := 2 * time.Second; ; timeout *= 2 {
				f.stop()
				f.cfg.Cubelet.StartTimeout = timeout
				f.open().withImage()
				r := request()
				r.Command = []string{"probe", "answer", ":8080", "0"}
				if probe {
					r.Probe = tcp(newProbe(timeout/2), 8080)
				}
				resp, err := f.host.CreateSandbox(f.ctx(), r)
				if err != nil && timeout < runtimetest.StepTimeout {
					continue
				}
				check(t, err)
				<-time.After(timeout + timeout/2 + time.Second)
				testkit.Eventually(t, "the program still listens", func() bool {
					c, err := net.DialTimeout("tcp", resp.GetSandbox().GetIp()+":8080", 10*time.Second)
					return err == nil && c.Close() == nil
				})
				f.delete(r.GetSandboxId())
				return
			}
		})
	}
}

func TestOversizedGuestResponses(t *testing.T) {
	big := make([]byte, 16<<20)
	for i := range big {
		big[i] = 'x'
	}
	g, _ := fakeGuest(t, func(rw http.ResponseWriter, _ *http.Request) {
		writeEvents(rw,
			&envdpb.ProcessEvent{Event: &envdpb.ProcessEvent_Data{Data: &envdpb.ProcessEvent_DataEvent{Output: &envdpb.ProcessEvent_DataEvent_Stdout{Stdout: big}}}},
			&envdpb.ProcessEvent{Event: &envdpb.ProcessEvent_End{End: &envdpb.ProcessEvent_EndEvent{Exited: true}}})
	})
	if err := launch(t.Context(), g); err == nil {
		t.Error("launch accepted a message of 16 MiB")
	}
	if err := g.Check(t.Context(), []string{"x"}); err == nil {
		t.Error("a probe accepted a message of 16 MiB")
	}
	longStatus, _ := fakeGuest(t, func(rw http.ResponseWriter, _ *http.Request) {
		writeEvents(rw, &envdpb.ProcessEvent{Event: &envdpb.ProcessEvent_End{End: &envdpb.ProcessEvent_EndEvent{Status: string(big[:2<<20])}}})
	})
	if err := longStatus.Check(t.Context(), []string{"x"}); err == nil || len(err.Error()) > 2000 {
		t.Errorf("a status of 2 MiB: %.100v", err)
	}
	longHeaders, _ := fakeGuest(t, func(rw http.ResponseWriter, _ *http.Request) {
		rw.Header().Set("X-Much", string(big[:1<<20]))
		rw.WriteHeader(http.StatusNoContent)
	})
	if longHeaders.Health(t.Context(), 2*time.Second) == nil || longHeaders.Init(t.Context(), guestclient.Settings{}) == nil {
		t.Error("headers of 1 MiB were accepted")
	}
	longError, _ := fakeGuest(t, func(rw http.ResponseWriter, _ *http.Request) {
		rw.Header().Set("Content-Type", "application/connect+proto")
		writeEnvelope(rw, 2, append(append([]byte(`{"error":{"code":"internal","message":"`), big[:2<<20]...), `"}}`...))
	})
	if err := launch(t.Context(), longError); err == nil || len(err.Error()) > 3000 {
		t.Errorf("an error of 2 MiB: %.100v", err)
	}
}

// A guest cannot redirect the host to another server.
func TestGuestRedirectsAreNotFollowed(t *testing.T) {
	var followed atomic.Bool
	_, private := fakeGuest(t, func(rw http.ResponseWriter, _ *http.Request) {
		followed.Store(true)
		rw.WriteHeader(http.StatusNoContent)
	})
	g, _ := fakeGuest(t, func(rw http.ResponseWriter, r *http.Request) {
		http.Redirect(rw, r, private+"/secret", http.StatusTemporaryRedirect)
	})
	_, _, readErr := g.ReadFile(t.Context(), &hostpb.ReadFileRequest{Path: "/x"})
	for name, err := range map[string]error{
		"health": g.Health(t.Context(), 2*time.Second), "init": g.Init(t.Context(), guestclient.Settings{}), "read": readErr, "launch": launch(t.Context(), g),
	} {
		if err == nil {
			t.Errorf("%s: no error", name)
		}
	}
	if followed.Load() {
		t.Error("the redirect was followed")
	}
}
