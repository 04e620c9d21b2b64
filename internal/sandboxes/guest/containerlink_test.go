package guest

import (
	"bytes"
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"

	"github.com/paddock-dev/paddock/internal/sandboxes/containerlink"
)

// linkCall makes a call of containerlink that must succeed.
func linkCall[Out any](b *testbed, path string, in any) (out Out) {
	b.t.Helper()
	body, err := json.Marshal(in)
	check(b.t, err)
	status, text, _ := b.call(http.MethodPost, path, bytes.NewReader(body), nil)
	if status != http.StatusOK {
		b.t.Fatalf("%s: %d %s", path, status, text)
	}
	check(b.t, json.Unmarshal([]byte(text), &out))
	return out
}

func newContainerTestbed(t *testing.T, script string) *testbed {
	b := newTestbed(t)
	linkCall[containerlink.Record](b, containerlink.PathCreate, containerlink.Spec{Command: []string{"/bin/sh", "-c", script}, Dir: "/", OpenInput: true})
	return b
}

// readRun returns a reader's output until the end of the first run. It sends each read twice, as after a lost response.
func (b *testbed) readRun(reader string, position int64) (string, containerlink.State) {
	var all strings.Builder
	for {
		in := containerlink.Read{Reader: reader, Position: position}
		linkCall[containerlink.Output](b, containerlink.PathRead, in)
		out := linkCall[containerlink.Output](b, containerlink.PathRead, in)
		for _, e := range out.Entries {
			all.Write(e.Data)
		}
		position += int64(len(out.Entries))
		if out.State.Exits > 0 && !out.More {
			return all.String(), out.State
		}
	}
}

func TestRepeatedContainerCallsActOnce(t *testing.T) {
	b := newContainerTestbed(t, "cat; exit 3")
	for range 2 {
		linkCall[containerlink.Opened](b, containerlink.PathOpen, containerlink.Open{Reader: "a"})
		linkCall[containerlink.State](b, containerlink.PathStart, containerlink.Start{})
	}
	for _, w := range []containerlink.Write{{Sequence: 1, Data: []byte("one ")}, {Sequence: 2, Data: []byte("two"), End: true}} {
		w.Reader = "a"
		linkCall[struct{}](b, containerlink.PathWrite, w)
		linkCall[struct{}](b, containerlink.PathWrite, w)
	}
	if out, state := b.readRun("a", 0); out != "one two" || state.ExitCode != 3 || state.Readers != 1 {
		t.Errorf("output %q, state %+v", out, state)
	}
	if state := linkCall[containerlink.State](b, containerlink.PathStart, containerlink.Start{}); state.Running || state.Exits != 1 {
		t.Errorf("a late repetition of the start led to %+v", state)
	}
}

func TestCommandsRunOnlyWhileTheContainerDoes(t *testing.T) {
	b := newContainerTestbed(t, "exec sleep 1000")
	wantCode(t, b.startError(shell("true"), ""), connect.CodeFailedPrecondition, "state_conflict")
	linkCall[containerlink.State](b, containerlink.PathStart, containerlink.Start{})
	if r := b.run(shell("echo $FROM $USER $E2B_SANDBOX")); r.stdout != "image\n" {
		t.Errorf("the variables are %q", r.stdout)
	}
	other, _ := b.start(t.Context(), shell("exec sleep 1000"))
	linkCall[containerlink.State](b, containerlink.PathSignal, containerlink.Signal{ID: "1", Number: 15})
	if r := drain(t, other); r.end.GetStatus() != "signal: killed" {
		t.Errorf("the other command ended with %v", r.end)
	}
	wantCode(t, b.startError(shell("true"), ""), connect.CodeFailedPrecondition, "state_conflict")
}

// A reader that has left keeps its place only for the grace period.
func TestAbandonedReaderExpires(t *testing.T) {
	b := newContainerTestbed(t, "head -c 10000000 /dev/zero")
	b.g.commands.grace = 50 * time.Millisecond
	linkCall[containerlink.Opened](b, containerlink.PathOpen, containerlink.Open{Reader: "a"})
	state := linkCall[containerlink.State](b, containerlink.PathStart, containerlink.Start{})
	for state.Exits == 0 || state.Readers > 0 {
		state = linkCall[containerlink.State](b, containerlink.PathWatch, containerlink.Watch{Version: state.Version})
	}
	if _, _, header := b.call(http.MethodPost, containerlink.PathRead, strings.NewReader(`{"reader":"a"}`), nil); header.Get(HeaderCode) != "output_lost" {
		t.Errorf("the reader's next call got the code %q", header.Get(HeaderCode))
	}
}

func (b *testbed) runContainer() containerlink.State {
	state := linkCall[containerlink.State](b, containerlink.PathStart, containerlink.Start{})
	for state.Exits == 0 {
		state = linkCall[containerlink.State](b, containerlink.PathWatch, containerlink.Watch{Version: state.Version})
	}
	return state
}

func TestALogBeyondItsLimitSaysSo(t *testing.T) {
	b := newContainerTestbed(t, "head -c 3000000 /dev/zero")
	b.g.logSize = 2 << 20
	if state := b.runContainer(); !strings.Contains(state.LogError, "2 MiB") {
		t.Errorf("got %+v", state)
	}
}

func TestALastingContainerOutlastsItsGuest(t *testing.T) {
	b := newTestbed(t)
	linkCall[containerlink.Record](b, containerlink.PathCreate, containerlink.Spec{Command: []string{"/bin/sh", "-c", "echo kept; exit 3"}, Dir: "/", Lasting: true})
	before := b.runContainer()
	linkCall[containerlink.State](b, containerlink.PathRest, containerlink.Rest{Resting: true})
	if status, _, _ := b.call(http.MethodPost, containerlink.PathStart, strings.NewReader(`{"exits":1}`), nil); status == http.StatusOK {
		t.Error("a resting container has started")
	}
	b.g.container.Store(nil)
	linkCall[containerlink.Opened](b, containerlink.PathOpen, containerlink.Open{Reader: "a", History: true})
	if out, state := b.readRun("a", 0); out != "kept\n" || state.ExitCode != 3 || state.Interrupted || state.Version < before.Version {
		t.Errorf("output %q, state %+v", out, state)
	}
}

func TestContainerLinkMatchesTheGuest(t *testing.T) {
	if containerlink.Port != Port || containerlink.HeaderCode != HeaderCode {
		t.Errorf("containerlink has port %d and header %s", containerlink.Port, containerlink.HeaderCode)
	}
}
