package streams

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/coder/websocket"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
)

// relayFile prints the lines that are appended to /tmp/in.
const relayFile = "touch /tmp/in; echo first; exec tail -n +1 -f /tmp/in"

func TestCommandsByPID(t *testing.T) {
	r := start(t, cluster.Options{Roles: cluster.SandboxRoles, Env: []string{"PADDOCK_ON_STOP=keep"}})
	r.run("a detached command is listed and read later", detachedIsKept)
	r.run("watchers share a command with its client", watchersShare)
	r.run("a watcher cannot reach the command", watcherHasNoSay)
	r.run("a stalled watcher skips output", stalledWatcher)
	r.run("a signal reaches a shell's children", signalReachesChildren)
	r.run("the reason for a kill", reasonForKill)
	r.run("an idle sandbox wakes", idleSandboxWakes)
	r.run("pause and clone", watchAcrossLifecycle)
	r.run("files and directories", fileCalls)
	r.run("default directories", defaultDirectories)
	r.run("errors name the limit and the remedy", helpfulErrors)
	watchAcrossRestarts(r) // This is no subtest, because the processes that it starts must outlive it.
}

func (r rig) spawn(id, text string) uint32 {
	r.t.Helper()
	pid, err := r.Master.StartProcess(r.t.Context(), script(id, text))
	r.Check(err)
	return pid
}

func (r rig) commands(id string) []client.CommandInfo {
	r.t.Helper()
	list, err := r.Master.ListCommands(r.t.Context(), id)
	r.Check(err)
	return list
}

func (r rig) await(id string, pid uint32) client.ExecExit {
	r.t.Helper()
	exit, err := r.Master.WatchCommand(r.t.Context(), id, pid, client.WatchOptions{})
	r.Check(err)
	return exit
}

// watch follows a command's standard output. It stalls while nobody reads the peer. exit is valid after wait.
func (r rig) watch(ctx context.Context, id string, pid uint32, o client.WatchOptions) (p peer, exit *client.ExecExit) {
	out, stdout := io.Pipe()
	ctx, cancel := context.WithTimeout(ctx, 3*cluster.Patience)
	r.t.Cleanup(func() { cancel(); _ = out.Close() })
	o.Stdout, exit = stdout, new(client.ExecExit)
	ended := make(chan error, 1)
	go func() {
		var err error
		*exit, err = r.Master.WatchCommand(ctx, id, pid, o)
		_ = stdout.CloseWithError(err)
		ended <- err
	}()
	return peer{r.t, "watcher", nil, bufio.NewReader(out), func() error { return <-ended }}, exit
}

func detachedIsKept(r rig) {
	ctx, id := r.t.Context(), r.createServer()
	request := script(id, "echo out; echo error >&2; exit 7")
	request.Cwd, request.Envs = "/tmp", map[string]string{"TOKEN": "secret"}
	short, err := r.Master.StartProcess(ctx, request)
	r.Check(err)
	long := r.spawn(id, "seq 200000")
	r.Eventually("both commands end", func() bool {
		list := r.commands(id)
		return len(list) == 3 && list[1].Exit != nil && list[2].Exit != nil
	})
	r.shell(id, "true") // An ordinary command is not listed after its end.
	list := r.commands(id)
	if len(list) != 3 || list[0].Command[2] != startCommand || list[0].Exit != nil || list[2].PID != long ||
		list[1].PID != short || !slices.Equal(list[1].Command, request.Command) || list[1].Cwd != "/tmp" || list[1].Exit.Code != 7 {
		r.t.Errorf("the commands are %+v", list)
	}

	var stdout, stderr strings.Builder
	exit, err := r.Master.WatchCommand(ctx, id, short, client.WatchOptions{Stdout: &stdout, Stderr: &stderr})
	if err != nil || exit.Code != 7 || stdout.String() != "out\n" || stderr.String() != "error\n" {
		r.t.Errorf("the short command gave %q, %q, %+v, %v", &stdout, &stderr, exit, err)
	}
	whole := r.shell(id, "seq 200000")
	for _, offset := range []int64{0, int64(len(whole)) - 10, int64(len(whole))} {
		var tail strings.Builder
		from := offset
		_, err := r.Master.WatchCommand(ctx, id, long, client.WatchOptions{Offset: offset, Stdout: &tail, Skipped: func(n int64) { from += n }})
		if err != nil || tail.String() != whole[from:] || offset == 0 && (from == 0 || tail.Len() < 256<<10) {
			r.t.Errorf("from offset %d, %d bytes arrived that began at %d: %v", offset, tail.Len(), from, err)
		}
	}
	for _, c := range []struct {
		pid    uint32
		offset int64
		want   string
	}{{99999, 0, "command_not_found"}, {1, 0, "command_not_found"}, {0, 0, "invalid_input"}, {short, -1, "invalid_input"}, {short, 11, "command_lost"}} {
		if _, err := r.Master.WatchCommand(ctx, id, c.pid, client.WatchOptions{Offset: c.offset}); code(err) != c.want {
			r.t.Errorf("%+v: %v", c, err)
		}
	}
}

func watchersShare(r rig) {
	id, started := r.create(), make(chan uint32, 1)
	owner, _ := r.exec(r.t.Context(), script(id, "cat; exit 3"), client.ExecStreams{Started: func(pid uint32) { started <- pid }})
	owner.echo("one")
	pid := <-started
	leaving, leave := context.WithCancel(r.t.Context())
	defer leave()
	// The owner acknowledges output only in larger portions, so the guest still has its first line.
	first, _ := r.watch(leaving, id, pid, client.WatchOptions{})
	second, exit := r.watch(r.t.Context(), id, pid, client.WatchOptions{Offset: 4})
	first.expect("one")
	owner.echo("two")
	first.expect("two")
	second.expect("two")
	leave()
	r.want("the watcher that left has failed", first.wait() != nil, true)
	owner.echo("three")
	second.expect("three")
	r.Check(owner.in.Close())
	r.Check(owner.wait())
	r.Check(second.wait())
	r.want("the watcher's exit code", exit.Code, 3)
}

func watcherHasNoSay(r rig) {
	ctx, id, started := r.t.Context(), r.create(), make(chan uint32, 1)
	owner, _ := r.exec(ctx, script(id, "cat"), client.ExecStreams{Started: func(pid uint32) { started <- pid }})
	url := fmt.Sprintf("ws://%s/cube/sandbox/exec/watch?sandbox_id=%s&pid=%d", r.address, id, <-started)
	for message, refused := range map[string]bool{"\x00input\n": true, `{"eof":true}`: true, `{"ack":1}`: true, `{"hang_up":true}`: false} {
		conn, _, err := websocket.Dial(ctx, url, &websocket.DialOptions{HTTPHeader: http.Header{"Authorization": {"Bearer " + r.APIKey}}}) //nolint:bodyclose // the library closes it
		r.Check(err)
		kind := websocket.MessageText
		if message[0] == 0 {
			kind = websocket.MessageBinary
		}
		var received []byte
		for err == nil && !bytes.Contains(received, []byte(`"error"`)) { // After a hang-up, the master closes the socket.
			if _, received, err = conn.Read(ctx); bytes.Contains(received, []byte(`"ready"`)) {
				r.Check(conn.Write(ctx, kind, []byte(message)))
			}
		}
		_ = conn.CloseNow() // It may be closed already.
		r.want("the refusal of "+message, bytes.Contains(received, []byte("invalid_input")), refused)
		owner.echo("still here")
	}
	r.Check(owner.in.Close())
	r.Check(owner.wait())
}

func stalledWatcher(r rig) {
	const size = 100 << 20
	id := r.create()
	pid := r.spawn(id, "echo first; until [ -e /tmp/go ]; do sleep 0.1; done; head -c "+strconv.Itoa(size)+" /dev/zero")
	var skipped int64
	stalled, _ := r.watch(r.t.Context(), id, pid, client.WatchOptions{Skipped: func(n int64) { skipped += n }})
	stalled.expect("first")
	r.shell(id, "touch /tmp/go")
	r.want("the exit while a watcher stalls", r.await(id, pid), client.ExecExit{})
	received, err := io.Copy(io.Discard, stalled.out)
	r.Check(err)
	r.Check(stalled.wait())
	if skipped == 0 || skipped+received != size {
		r.t.Errorf("the watcher received %d bytes and skipped %d", received, skipped)
	}
}

func signalReachesChildren(r rig) {
	id := r.create()
	for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		pid := r.spawn(id, "sleep 3600 & echo $!; wait")
		watcher, exit := r.watch(r.t.Context(), id, pid, client.WatchOptions{})
		child, err := watcher.out.ReadString('\n')
		r.Check(err)
		r.Check(r.Master.SignalProcess(r.t.Context(), id, pid, int(signal)))
		r.Check(watcher.wait())
		r.want("the shell's signal", exit.SignalNumber, int(signal))
		r.Eventually("the child ends", func() bool { return r.shell(id, "kill -0 "+strings.TrimSpace(child)+" || echo gone") == "gone\n" })
	}
}

func reasonForKill(r rig) {
	id := r.create()
	innocent := r.spawn(id, "true")
	r.await(id, innocent)
	greedy := r.spawn(id, "sleep 0.1; exec tail /dev/zero")
	r.Eventually("the kill", func() bool { return r.commands(id)[1].Exit != nil })
	for _, exit := range []client.ExecExit{r.await(id, greedy), *r.commands(id)[1].Exit} {
		r.want("the kill at "+exit.Reason+" is for memory", strings.HasPrefix(exit.Reason, "oom"), true)
	}
	r.want("the exit of an earlier command", r.await(id, innocent), client.ExecExit{})

	request, started := script(id, "sleep 600"), make(chan uint32, 1)
	request.TimeoutMS = 500
	r.exec(r.t.Context(), request, client.ExecStreams{Started: func(pid uint32) { started <- pid }})
	r.want("the kill is for the timeout", strings.HasPrefix(r.await(id, <-started).Reason, "timeout"), true)
}

func idleSandboxWakes(r rig) {
	id := r.createIdle(client.SandboxCreateRequest{})
	pid := r.spawn(id, "echo first; exec sleep 3600")
	r.asleep(id)
	r.want("the commands", len(r.commands(id)), 2)
	r.asleep(id)
	r.Check(r.Master.MakeDirectory(r.t.Context(), id, "/tmp/new"))
	r.asleep(id)
	r.Check(r.Master.SignalProcess(r.t.Context(), id, pid, int(syscall.SIGTERM)))
	r.asleep(id)
	watcher, exit := r.watch(r.t.Context(), id, pid, client.WatchOptions{})
	watcher.expect("first")
	r.Check(watcher.wait())
	r.want("the signal", exit.SignalNumber, int(syscall.SIGTERM))
}

func watchAcrossLifecycle(r rig) {
	ctx, id := r.t.Context(), r.create()
	pid := r.spawn(id, relayFile)
	original, _ := r.watch(ctx, id, pid, client.WatchOptions{})
	original.expect("first")

	clone := strings.TrimSpace(r.Must("sandbox", "clone", id))
	defer r.Must("sandbox", "delete", clone)
	copied, _ := r.watch(ctx, clone, pid, client.WatchOptions{})
	copied.expect("first")
	r.shell(clone, "echo clone >>/tmp/in")
	r.shell(id, "echo original >>/tmp/in")
	copied.expect("clone")
	original.expect("original")

	r.Must("sandbox", "pause", id)
	r.want("the watch after a pause", code(original.wait()), "sandbox_not_ready")
	_, err := r.Master.ListCommands(ctx, id)
	r.want("the list after a pause", code(err), "sandbox_not_ready")
	r.Must("sandbox", "resume", id)
	resumed, _ := r.watch(ctx, id, pid, client.WatchOptions{Offset: int64(len("first\n"))})
	resumed.expect("original")
}

// The command is not detached, so the guest keeps its output only because it is being watched.
func watchAcrossRestarts(r rig) {
	id, started := r.create(), make(chan uint32, 1)
	owner, _ := r.exec(r.t.Context(), script(id, "cat"), client.ExecStreams{Started: func(pid uint32) { started <- pid }})
	owner.echo("one")
	watcher, _ := r.watch(r.t.Context(), id, <-started, client.WatchOptions{Skipped: func(n int64) { r.t.Errorf("%d bytes were skipped", n) }})
	watcher.expect("one")
	for _, role := range []string{"master", "cubelet"} {
		for how, stop := range map[string]func(string){"stop": r.Stop, "kill": func(name string) { r.Process(name).Kill() }} {
			stop(role)
			r.WaitStarted(r.Launch(role))
			owner.echo(how + " " + role)
			watcher.expect(how + " " + role)
		}
	}
	r.Check(owner.in.Close())
	r.Check(owner.wait())
	r.Check(watcher.wait())
}
