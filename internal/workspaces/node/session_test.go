package node_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
	"github.com/paddock-dev/paddock/test/tier"
)

// daemon is a step that leaves a process outside the agent's session, with its id in a shared file.
func (r *rig) daemon() string {
	return "run setsid sleep 600 </dev/null >/dev/null 2>&1 & echo $! >" + r.shared("daemon")
}

func (r *rig) wantDaemonGone() {
	r.Helper()
	status, err := os.ReadFile("/proc/" + r.read(r.shared("daemon")) + "/status")
	if err == nil && strings.Contains(string(status), "Uid:\t"+strconv.Itoa(r.uid)+"\t") && !strings.Contains(string(status), "zombie") {
		r.Fatalf("the agent's daemon is still running:\n%s", status)
	}
}

func (r *rig) wantPrompts(want int) {
	r.Helper()
	if prompts := r.read(r.shared("prompts")); strings.Count(prompts, "\n")+1 != want {
		r.Fatalf("the agent got these prompts, want %d:\n%s", want, prompts)
	}
}

func TestAgentIsUnprivileged(t *testing.T) {
	r := newRig(t, options{})
	r.prepare()
	r.converse("session", session(
		`run echo "ids=$(id -u):$(id -G):" $(grep -E 'NoNewPrivs|CapEff' /proc/self/status) "template=$FROM_TEMPLATE author=$GIT_AUTHOR_NAME"`,
		`run test "$(cat ~/.config/agent/url)" = "$PADDOCK_MODEL_URL" && touch ~/.config/agent/new && echo home=$((1+1))`,
		`run cat "$PADDOCK_AGENT_DIR/VERSION" >/dev/null && echo readable=$((1+1))`,
		`run for p in "$PADDOCK_AGENT_DIR" "$PADDOCK_AGENT_DIR/VERSION" .. ../.paddock ~/..; do test -w "$p" && w="$w $p"; done; echo "writable=[$w]"`,
		`run for p in `+r.root+`/disk/state/journal `+r.root+nodelink.StateDir+`/link; do test -d $p -a ! -x $p && n=$((n+1)); done; echo closed=$n`,
		`run echo sockets=$(ls -l /proc/$PPID/fd | grep -c socket)`,
		r.daemon(),
	))
	r.contains("the thread", r.thread("session"), fmt.Sprintf("ids=%d:%[1]d:", r.uid), "CapEff: 0000000000000000", "NoNewPrivs: 1",
		"template=yes author=Ada", "home=2", "readable=2", "writable=[]", "closed=2", "sockets=0")
	r.wantDaemonGone()
}

func TestModelRequestWaitsForTheLink(t *testing.T) {
	r := newRig(t, options{})
	r.prepare()
	r.start("session", session("say ready"))
	r.until("session", "turnEnded")
	url := r.read(filepath.Join(r.root, "disk/workspace/home/.config/agent/url"))
	response, err := http.Get(url + "/../../package/install/" + r.publish("1").SHA256[""])
	check(t, err)
	if _ = response.Body.Close(); response.StatusCode != http.StatusNotFound {
		t.Fatalf("a path outside the model's route: %s", response.Status)
	}

	r.gateway.cutLink()
	r.gateway.once("POST /model/session/v1/", func(w http.ResponseWriter, _ *http.Request, _ http.HandlerFunc) {
		w.Header().Set(nodelink.HeaderError, "peer_unavailable")
		w.WriteHeader(http.StatusServiceUnavailable)
	})
	r.command(nodelink.Command{CommandID: "c", ExecutionID: "session", Turn: &nodelink.Turn{ID: "turn-2", Text: []string{"model hello"}}})
	r.until("session", "model hello")
	r.connectGateway()
	r.contains("the turn's end", r.until("session", "turnEnded").Record, "end_turn")
	r.end("session")
	if response, err := http.Get(url + "/v1/models"); err == nil {
		_ = response.Body.Close()
		t.Fatal("the model's port is open after the session")
	}
}

func TestEventsFollowTheWindowAcrossLinks(t *testing.T) {
	r := newRig(t, options{})
	r.prepare()
	r.start("session", session("emit 600", "write "+r.shared("done")+" yes"))
	r.eventually("the agent finishes without acknowledgements", func() bool { _, err := os.Stat(r.shared("done")); return err == nil })
	for range nodelink.Window {
		r.next()
	}
	// The next event is that of another execution, because the session's window is full.
	r.start("marker", nodelink.Input{Remove: []nodelink.Plugin{{ID: "agent/none"}}})
	e := r.next()
	if r.ack(e); e.ExecutionID != "marker" {
		t.Fatalf("an event beyond the window: %+v", e)
	}
	r.ack(r.seen["session"][99])
	r.connect()
	if e := r.next(); e.Sequence != 101 {
		t.Fatalf("the new link starts at %+v", e)
	}

	turn := nodelink.Command{CommandID: "c", ExecutionID: "session", Turn: &nodelink.Turn{ID: "turn-2", Text: []string{"second"}}}
	for range 2 {
		if !r.command(turn) {
			t.Fatal("the turn was rejected")
		}
	}
	r.command(nodelink.Command{CommandID: "d", ExecutionID: "session", Turn: &nodelink.Turn{ID: "turn-3", Text: []string{"third"}}})
	if e := r.until("session", "echo: third"); e.TurnID != "turn-3" {
		t.Fatalf("the record has the turn %q", e.TurnID)
	}
	r.end("session")
	if got := strings.Count(r.thread("session"), `"record `); got != 600 {
		t.Fatalf("the thread has %d of 600 records", got)
	}
	if !r.command(turn) {
		t.Fatal("a repeated command changed its result")
	}
	if turn.CommandID = "late"; r.command(turn) {
		t.Fatal("an ended session accepted a turn")
	}
	r.wantPrompts(3)
}

func TestRestartInterruptsASessionAndItsWorkIsDelivered(t *testing.T) {
	r := newRig(t, options{})
	base := r.prepare()
	in := session("write draft unfinished", r.daemon(), "emit 3", "stall")
	r.start("session", in)
	r.until("session", "record 3")
	turn := nodelink.Command{CommandID: "c", ExecutionID: "session", Turn: &nodelink.Turn{ID: "turn-2", Text: []string{"queued"}}}
	r.command(turn)
	r.failed(r.run("early", delivery("session", base)), "session_not_settled", "delivery_failed")

	r.crash()
	r.start("session", in)
	if !r.command(turn) {
		t.Fatal("the restart forgot a command")
	}
	r.failed(r.result("session"), "interrupted", "node_restarted")
	r.wantDaemonGone()
	r.wantPrompts(1)
	delivered := r.run("deliver", delivery("session", base))
	r.wantFiles(delivered, "README draft")
	r.contains("the history", string(r.stored(delivered.History)), r.thread("session"))
}

func TestLongThreadUsesConstantMemory(t *testing.T) {
	tier.Slice(t)
	const records = 100_000
	r := newRig(t, options{})
	base := r.prepare()
	peakKiB := func() int {
		_, rest, _ := strings.Cut(r.read(fmt.Sprintf("/proc/%d/status", r.nodePID())), "VmHWM:")
		n, err := strconv.Atoi(strings.Fields(rest)[0])
		check(t, err)
		return n
	}
	r.converse("warm-up", session("emit 3000"))
	before := peakKiB()
	r.start("session", session("emit "+strconv.Itoa(records), "write "+r.shared("done")+" yes"))
	r.eventually("the agent finishes", func() bool { _, err := os.Stat(r.shared("done")); return err == nil })
	for range records {
		if e := r.next(); e.Sequence%100 == 0 {
			r.ack(e)
		}
	}
	r.until("session", "turnEnded")
	r.end("session")
	history := r.succeeded(r.run("deliver", delivery("session", base))).History
	growth := peakKiB() - before
	t.Logf("a history of %d KiB raised the peak from %d KiB by %d KiB", history.Size>>10, before, growth)
	if uint64(growth) > history.Size>>10/2 {
		t.Error("the Node's memory grows with the thread")
	}
}

// A dev container may link such a directory to a mount, which a run does not have.
func TestLinkInTheHomeDoesNotStopTheAgent(t *testing.T) {
	r := newRig(t, options{})
	r.prepare()
	in := session("run test -s ~/.config/agent/url && echo configured$((1))")
	in.Session.Start = &nodelink.StartCommands{Command: "ln -s " + r.shared("volume") + " ~/.config", TimeoutSeconds: 600}
	r.converse("session", in)
	r.contains("the thread", r.thread("session"), "configured1", "~/.config")
}
