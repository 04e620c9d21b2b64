package streams

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/tier"
)

// untilHangUp echoes its input, and records its end in a file.
const untilHangUp = "trap 'touch /tmp/hup; exit' HUP; cat; touch /tmp/eof"

func TestCutConnections(t *testing.T) {
	direct := start(t, cluster.Options{Roles: cluster.SandboxRoles})
	for _, c := range []struct {
		name string
		test func(t *testing.T, direct, r rig, wire *relay)
	}{
		{"data arrives once", dataArrivesOnce},
		{"a start runs once", startRunsOnce},
		{"other streams end with an error", otherStreamsFail},
		{"a client hangs up", clientHangsUp},
		{"the timeout holds", timeoutHolds},
		{"another client takes over", takeOver},
		{"a command ends with its key", endsWithItsKey},
		{"pause, fork and rollback", lifecycle},
	} {
		t.Run(c.name, func(t *testing.T) {
			wire := newRelay(t, direct.address)
			c.test(t, direct.through(t, direct.address), direct.through(t, wire.address), wire)
		})
	}
}

func dataArrivesOnce(t *testing.T, direct, r rig, wire *relay) {
	id, source := direct.create(), rand.NewChaCha8([32]byte{byte(tier.Seed(t))})
	input := make([]byte, 5<<20)
	_, _ = source.Read(input)
	random := rand.New(source)
	wire.limit(func() (int64, int64) { return 1000 + random.Int64N(600<<10), 1000 + random.Int64N(600<<10) })
	var stdout, stderr bytes.Buffer
	connections := 0
	exit, err := r.Master.ExecWithStreams(t.Context(), script(id, "tee /dev/stderr; exit 7"), client.ExecStreams{
		Stdin: bytes.NewReader(input), Stdout: &stdout, Stderr: &stderr, Attached: func(client.ExecPosition) { connections++ },
	})
	if err != nil || exit.Code != 7 || !bytes.Equal(stdout.Bytes(), input) || !bytes.Equal(stderr.Bytes(), input) || connections < 10 {
		t.Errorf("%+v, %v, with %d and %d of %d bytes over %d connections", exit, err, stdout.Len(), stderr.Len(), len(input), connections)
	}
}

// Each command's first connection is cut a little later than the last one's, in one direction.
func startRunsOnce(t *testing.T, direct, r rig, wire *relay) {
	id, want := direct.create(), ""
	for i := range int64(40) {
		cuts := 1
		wire.limit(func() (up, down int64) {
			if up, down = 1<<30, 1<<30; cuts > 0 && i%2 == 0 {
				up = 200 + i*10
			} else if cuts > 0 {
				down = 100 + i*8
			}
			cuts--
			return up, down
		})
		n := strconv.FormatInt(i, 10) + "\n"
		if got := r.shell(id, "echo "+n[:len(n)-1]+" | tee -a /tmp/runs"); got != n {
			t.Errorf("command %d printed %q", i, got)
		}
		want += n
	}
	if got := direct.shell(id, "cat /tmp/runs"); got != want {
		t.Errorf("the commands that ran: %q", got)
	}
}

func otherStreamsFail(t *testing.T, direct, r rig, wire *relay) {
	id := direct.createServer()
	once, _ := r.exec(t.Context(), script(id, untilHangUp), client.ExecStreams{DisableReattach: true})
	peers := []peer{once, r.forward(id), r.cli("sandbox", "ssh", id, "--", "cat")}
	for _, p := range peers {
		p.echo("one")
	}
	wire.cut(false)
	for _, p := range peers {
		if p.wait() == nil {
			t.Errorf("%s looks complete", p.name)
		}
	}
	direct.awaitFile(id, "/tmp/eof")
}

// awaitFile fails if the file takes as long as a grace period.
func (r rig) awaitFile(id, path string) {
	r.t.Helper()
	if got := r.shell(id, "for i in $(seq 600); do [ -e "+path+" ] && break; sleep 0.1; done; busybox rm "+path+" && echo found"); got != "found\n" {
		r.t.Fatalf("%s did not appear", path)
	}
}

func clientHangsUp(t *testing.T, direct, r rig, wire *relay) {
	id := direct.create()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	piped, _ := r.exec(ctx, script(id, untilHangUp), client.ExecStreams{})
	terminal, _ := r.terminal(ctx, id, "trap 'touch /tmp/hup; exit' HUP; while sleep 0.1; do :; done")
	piped.echo("one")
	cancel()
	for _, p := range []peer{piped, terminal} {
		if err := p.wait(); !errors.Is(err, context.Canceled) {
			t.Errorf("%s: %v", p.name, err)
		}
	}
	direct.awaitFile(id, "/tmp/eof")
	direct.awaitFile(id, "/tmp/hup")

	// A released client hangs up by disconnecting.
	line, err := json.Marshal(script(id, untilHangUp))
	r.Check(err)
	open, hold := io.Pipe()
	defer hold.Close()
	r.post("application/x-paddock-exec-input", io.MultiReader(bytes.NewReader(append(line, '\n')), open))
	wire.cut(false)
	direct.awaitFile(id, "/tmp/eof")
}

func timeoutHolds(t *testing.T, direct, r rig, wire *relay) {
	id := direct.create()
	request := script(id, "echo $$; exec sleep 600")
	request.TimeoutMS = 3000
	p, _ := r.exec(t.Context(), request, client.ExecStreams{})
	pid, err := p.out.ReadString('\n')
	r.Check(err)
	wire.cut(true)
	direct.shell(id, "while kill -0 "+strings.TrimSpace(pid)+"; do sleep 0.1; done")
	wire.cut(false)
	if err := p.wait(); code(err) != "deadline_exceeded" || !strings.Contains(err.Error(), "timed out after 3s") {
		t.Errorf("got %v", err)
	}
}

func takeOver(t *testing.T, direct, r rig, _ *relay) {
	id, attached := direct.create(), make(chan client.ExecPosition, 100)
	first, _ := r.exec(t.Context(), script(id, "cat"), client.ExecStreams{Attached: func(at client.ExecPosition) { attached <- at }})
	first.echo("one")
	from := client.ExecPosition{CommandID: (<-attached).CommandID, Offset: 2}
	if _, err := client.New("http://"+r.address, "e2b_wrong").ReattachExec(t.Context(), id, from, client.ExecStreams{}); code(err) != "unauthenticated" {
		t.Errorf("with a wrong key: %v", err)
	}
	if _, err := r.Master.ReattachExec(t.Context(), direct.create(), from, client.ExecStreams{}); code(err) != "command_lost" {
		t.Errorf("in another sandbox: %v", err)
	}
	stdin, in := io.Pipe()
	go func() {
		if err := first.wait(); code(err) != "state_conflict" {
			t.Errorf("the first client: %v", err)
		}
		_, _ = io.WriteString(in, "two\n")
		_ = in.Close()
	}()
	var out strings.Builder
	if _, err := r.Master.ReattachExec(t.Context(), id, from, client.ExecStreams{Stdin: stdin, Stdout: &out}); err != nil || out.String() != "e\ntwo\n" {
		t.Errorf("the second client: %q, %v", out.String(), err)
	}
}

func endsWithItsKey(t *testing.T, direct, r rig, wire *relay) {
	ctx, id := t.Context(), direct.create()
	key, err := direct.Master.CreateKey(ctx, client.KeyCreateRequest{Tenant: "default"})
	r.Check(err)
	r.Master = client.New("http://"+r.address, key.Secret)
	start := func() (pid string, _ client.ExecPosition) {
		request, attached := script(id, "echo $$; exec sleep 3600"), make(chan client.ExecPosition, 100)
		request.TimeoutMS = 3_600_000
		p, _ := r.exec(ctx, request, client.ExecStreams{Attached: func(at client.ExecPosition) { attached <- at }})
		pid, err := p.out.ReadString('\n')
		r.Check(err)
		return strings.TrimSpace(pid), client.ExecPosition{CommandID: (<-attached).CommandID, Offset: int64(len(pid))}
	}
	taken, from := start()
	left, _ := start()
	wire.cut(true)
	go func() { _, _ = direct.Master.ReattachExec(ctx, id, from, client.ExecStreams{}) }()
	r.Eventually("the takeover is audited", func() bool {
		list, _, _ := direct.Master.ListAuditPage(ctx, client.AuditQuery{Subject: id, Action: "sandbox.reattach"})
		return len(list) == 1 && list[0].Detail["takeover"] == "true" && !strings.HasPrefix(list[0].Actor, key.ID)
	})
	_, err = direct.Master.RevokeKey(ctx, key.ID)
	r.Check(err)
	if got := direct.shell(id, "while kill -0 "+left+" 2>/dev/null; do sleep 0.1; done; kill "+taken+" && echo ran"); got != "ran\n" {
		t.Errorf("the command that another key took over: %q", got)
	}
}

func lifecycle(t *testing.T, direct, r rig, wire *relay) {
	id, attached := direct.create(), make(chan client.ExecPosition, 100)
	p, _ := r.exec(t.Context(), script(id, "echo ran >>/tmp/runs; cat"), client.ExecStreams{Attached: func(at client.ExecPosition) { attached <- at }})
	p.echo("one")
	snapshot := strings.TrimSpace(direct.Must("sandbox", "snapshot", id))
	fork, err := direct.Master.CreateSandbox(t.Context(), client.SandboxCreateRequest{SnapshotID: snapshot})
	r.Check(err)
	if _, err := r.Master.ReattachExec(t.Context(), fork.SandboxID, <-attached, client.ExecStreams{}); code(err) != "command_lost" {
		t.Errorf("in a fork: %v", err)
	}
	direct.Must("sandbox", "delete", fork.SandboxID)

	// The client misses the rollback, and its offsets fit the snapshot.
	wire.cut(true)
	_, err = direct.Master.RollbackSandbox(t.Context(), client.RollbackRequest{SandboxID: id, SnapshotID: snapshot})
	r.Check(err)
	wire.cut(false)
	if err := p.wait(); code(err) != "command_lost" {
		t.Errorf("after a rollback: %v", err)
	}
	if got := direct.shell(id, "cat /tmp/runs"); got != "ran\n" {
		t.Errorf("runs: %q", got)
	}

	p, _ = r.exec(t.Context(), script(id, "cat"), client.ExecStreams{})
	p.echo("before a snapshot")
	r.Check(direct.Master.DeleteSnapshot(t.Context(), strings.TrimSpace(direct.Must("sandbox", "snapshot", id))))
	p.echo("after it")
	direct.Must("sandbox", "pause", id)
	if err := p.wait(); code(err) != "sandbox_not_ready" || !strings.Contains(strings.ToLower(err.Error()), "paus") {
		t.Errorf("after a pause: %v", err)
	}
	r.Check(direct.Master.DeleteSnapshot(t.Context(), snapshot))
}
