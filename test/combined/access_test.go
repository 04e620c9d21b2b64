package combined

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"syscall"

	"github.com/paddock-dev/paddock/client"
)

// usable resumes a sandbox, unless a use would wake it.
func (w *world) usable(s *sandbox) *sandbox {
	if !s.wakesOnUse() {
		w.resume(s, client.ResumeRequest{})
	}
	return s
}

// unpaused leaves a sandbox running or idle.
func (w *world) unpaused(s *sandbox) *sandbox {
	if s.pausedBy != "" {
		w.resume(s, client.ResumeRequest{})
	}
	return s
}

func (w *world) asleep(s *sandbox) *sandbox {
	w.awaitSandbox(w.unpaused(s), "idle", isAsleep)
	return s
}

// access makes a call that wakes a sandbox.
func (w *world) access(s *sandbox, what string, do func() error) {
	w.t.Helper()
	announced := func() {}
	if s.pausedBy == byTimeout {
		announced = w.expectEvent(s, "running", "traffic")
	}
	w.run(call{what: what + " in " + s.id, needs: toWake(s), do: do})
	s.pausedBy = ""
	announced()
}

func execute(ctx context.Context, api *client.Client, id, input string, command ...string) (string, error) {
	var out, errs strings.Builder
	exit, err := api.Exec(ctx, client.ExecRequest{SandboxID: id, Command: command, User: "root", Stdin: []byte(input), TimeoutMS: commandTimeoutMS}, &out, &errs)
	return out.String(), cmp.Or(err, unless(exit.Code == 0, "%q: %+v: %s", command, exit, &errs))
}

const commandTimeoutMS = 600_000

func (w *world) write(s *sandbox) {
	if s.disk == "" || !w.oneIn(3) {
		w.writeAll(s)
		return
	}
	note := w.unique("note")
	w.access(s, "upload "+note, func() error {
		return errOf(s.tenant.FilesAs("root").WriteFile(w.ctx, s.id, diskFile, strings.NewReader(note)))
	})
	s.disk = note
}

// writeAll changes all writable files with one command, so no idle pause comes between them.
func (w *world) writeAll(s *sandbox) {
	note, command := w.unique("note"), []string{"tee", diskFile, memoryFile}
	if s.seesVolume() {
		command, s.volume.note = append(command, volumeFile), note
	}
	w.access(s, "write "+note, func() error { return errOf(execute(w.ctx, s.tenant.Client, s.id, note, command...)) })
	s.disk, s.memory = note, note
}

// catFiles returns a command that prints the files, and its output.
func catFiles(files map[string]string) (command []string, want string) {
	command = []string{"cat"}
	for _, path := range slices.Sorted(maps.Keys(files)) {
		command, want = append(command, path), want+files[path]
	}
	return command, want
}

func (w *world) readAll(s *sandbox) {
	w.t.Helper()
	command, want := catFiles(s.files())
	w.expectRead(s, fmt.Sprint(command), want, func() (string, error) { return execute(w.ctx, s.tenant.Client, s.id, "", command...) })
}

func (w *world) expectRead(s *sandbox, what, want string, read func() (string, error)) {
	w.t.Helper()
	var got string
	w.access(s, what, func() (err error) {
		got, err = read()
		return err
	})
	w.check(unless(got == want, "%s in %s returned %q, want %q", what, s.id, got, want))
}

// readers are the ways to read diskFile. Only the last bypasses the master.
var readers = []struct {
	name string
	read func(*world, *sandbox) (string, error)
}{
	{"run cat", func(w *world, s *sandbox) (string, error) {
		return execute(w.ctx, s.tenant.Client, s.id, "", "cat", diskFile)
	}},
	{"download", (*world).download},
	{"list and download", func(w *world, s *sandbox) (string, error) {
		if _, err := s.tenant.ListDirectory(w.ctx, s.id, "/tmp", ""); err != nil {
			return "", err
		}
		return w.download(s)
	}},
	{"forward a port", (*world).readThroughPort},
	{"use the proxy", func(w *world, s *sandbox) (string, error) { return w.callProxy(s, webPort, http.StatusOK) }},
}

// read wakes a sandbox in a random way, and checks its files.
func (w *world) read(s *sandbox) {
	if r := oneOf(w, readers...); s.disk != "" {
		w.expectRead(s, r.name, s.disk, func() (string, error) { return r.read(w, s) })
	}
	w.readAll(s)
}

func (w *world) download(s *sandbox) (string, error) {
	var out strings.Builder
	err := s.tenant.FilesAs("root").ReadFile(w.ctx, s.id, diskFile, &out)
	return out.String(), err
}

func (w *world) readThroughPort(s *sandbox) (string, error) {
	conn, err := s.tenant.DialPort(w.ctx, s.id, webPort)
	if codeOf(err) == "port_not_open" { // the server is still starting
		return "", errors.Join(errNotYet, err)
	} else if err != nil {
		return "", err
	}
	defer conn.Close()
	if _, err := io.WriteString(conn, "GET /note HTTP/1.0\r\n\r\n"); err != nil {
		return "", err
	}
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return string(body), err
}

// callProxy returns errNotYet for another status, because the proxy learns of changes a moment later.
func (w *world) callProxy(s *sandbox, port, status int) (string, error) {
	shown, err := s.tenant.GetSandboxWithTokens(w.ctx, s.id)
	if err != nil {
		return "", err
	}
	r, err := http.NewRequestWithContext(w.ctx, http.MethodGet, "http://"+w.Getenv("PADDOCK_PROXY_LISTEN")+"/note", nil)
	if err != nil {
		return "", err
	}
	r.Host = fmt.Sprintf("%d-%s.localhost", port, s.id)
	r.Header.Set("E2b-Traffic-Access-Token", shown.TrafficToken)
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return "", errors.Join(errNotYet, err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return string(body), unless(err == nil && response.StatusCode == status, "%w: %s: %.200s", errNotYet, response.Status, body)
}

func (w *world) usePaused() {
	s := w.pick()
	if s.wakesOnUse() {
		w.pause(s, client.PauseRequest{})
	}
	r := oneOf(w, readers[:len(readers)-1]...)
	w.refused(r.name+" in "+s.id, "sandbox_not_ready", func() error { return errOf(r.read(w, s)) })
	if s.autoResume && s.disk != "" {
		announced := w.expectEvent(s, "running", "traffic")
		w.expectRead(s, "use the proxy", s.disk, func() (string, error) { return w.callProxy(s, webPort, http.StatusOK) })
		announced()
	}
}

// duringCommand calls do while a command runs on a terminal, which keeps the sandbox awake.
func (w *world) duringCommand(s *sandbox, do func(pid uint32) error) error {
	started, ended := make(chan uint32, 1), make(chan error, 1)
	r := client.ExecRequest{SandboxID: s.id, Command: []string{"sleep", "600"}, TimeoutMS: commandTimeoutMS, Terminal: &client.TerminalSize{Columns: 80, Rows: 24}}
	ctx, hangUp := context.WithCancel(w.ctx)
	defer hangUp()
	go func() {
		ended <- errOf(s.tenant.ExecWithStreams(ctx, r, client.ExecStreams{Started: func(pid uint32) { started <- pid }}))
	}()
	select {
	case err := <-ended:
		return cmp.Or(err, errors.New("the command ended by itself"))
	case pid := <-started:
		if err := cmp.Or(do(pid), s.tenant.SignalProcess(w.ctx, s.id, pid, int(syscall.SIGKILL))); err != nil {
			return err
		}
		return <-ended
	}
}

func (w *world) useTerminal() {
	s := w.usable(w.pick())
	w.access(s, "use a terminal", func() error {
		return w.duringCommand(s, func(pid uint32) error {
			return s.tenant.ResizeTerminal(w.ctx, s.id, pid, client.TerminalSize{Columns: 100, Rows: 30})
		})
	})
	w.access(s, "start and watch a process", func() error {
		pid, err := s.tenant.StartProcess(w.ctx, client.ExecRequest{SandboxID: s.id, Command: []string{"true"}, Cwd: "/", Envs: map[string]string{"C": "3"}})
		if err != nil {
			return err
		}
		exit, err := s.tenant.WatchCommand(w.ctx, s.id, pid, client.WatchOptions{})
		return cmp.Or(err, unless(exit.Code == 0, "it ended with %+v", exit))
	})
	w.access(s, "list commands", func() error { return errOf(s.tenant.ListCommands(w.ctx, s.id)) })
}

// useDirectory creates a directory and removes it again.
func (w *world) useDirectory() {
	s := w.usable(w.pick())
	api, name := s.tenant.FilesAs("root"), "/tmp/"+w.unique("directory")
	w.access(s, "get the default directories", func() error { return errOf(api.SandboxPaths(w.ctx, s.id)) })
	w.access(s, "create "+name, func() error { return api.MakeDirectory(w.ctx, s.id, name) })
	w.access(s, "describe "+name, func() error { return errOf(api.StatFile(w.ctx, s.id, name)) })
	w.access(s, "remove "+name, func() error {
		err := api.RemoveFile(w.ctx, s.id, name)
		if codeOf(err) == "file_not_found" { // An earlier attempt has removed it, and then lost its response.
			return nil
		}
		return err
	})
	w.access(s, "miss "+name, func() error {
		_, err := api.StatFile(w.ctx, s.id, name)
		if codeOf(err) == "file_not_found" {
			return nil
		}
		return cmp.Or(err, errors.New("it still exists"))
	})
}

// withoutWaking checks that do leaves an idle sandbox asleep.
func (w *world) withoutWaking(s *sandbox, do func()) {
	before := w.show(s)
	do()
	if after := w.show(s); isAsleep(before) && !w.draining {
		w.check(unless(isAsleep(after) && (after.Generation == before.Generation || before.Evicted), // an install raises it
			"%s was woken: %s became %s", s.id, asJSON(before), asJSON(after)))
	}
}

func (w *world) inspect() {
	s, t, preview := w.pick(), w.tenant, w.draw(plainOptions).request
	w.withoutWaking(s, func() {
		w.run(call{what: "inspect " + s.id, do: func() error {
			return errors.Join(t.SandboxLogs(w.ctx, s.id, io.Discard, client.LogOptions{}), errOf(t.GetSandboxUsage(w.ctx)),
				errOf(t.SandboxEgress(w.ctx, s.id)), errOf(w.operator.ListDecisions(w.ctx, s.id)), errOf(t.PreviewSandbox(w.ctx, preview)))
		}})
	})
	w.await("the usage of "+t.name, func() error {
		w.adoptWaiters()
		used, count, disk := w.usage(t), len(w.sandboxesOf(t)), w.diskOf(t)
		return unless(used.Sandboxes == int64(count) && used.DiskBytes == disk && disk <= quota.DiskBytes, "it is %+v, want %d sandboxes and %d bytes of disk", used, count, disk)
	})
}

func (w *world) refuseWhileIdle() {
	s, t, stranger := w.asleep(w.pick(idlePause)), w.tenant, without(w.tenants, w.tenant)[0]
	calls := []call{
		{what: "use a closed port through the proxy", do: func() error { return errOf(w.callProxy(s, closedPort, http.StatusForbidden)) }},
		{what: "enter as another tenant", refusal: "sandbox_not_found", do: func() error { return errOf(execute(w.ctx, stranger.Client, s.id, "", "true")) }},
		{what: "shrink", refusal: "unsupported", do: func() error {
			return errOf(t.ResizeSandbox(w.ctx, client.SandboxResizeRequest{SandboxID: s.id, Mem: "100Mi"}))
		}},
	}
	if s.volume == nil {
		calls = append(calls, call{what: "roll back to no snapshot", refusal: "snapshot_not_found", do: func() error {
			return errOf(t.RollbackSandbox(w.ctx, client.RollbackRequest{SandboxID: s.id, SnapshotID: "snap-" + strings.Repeat("0", 24)}))
		}})
	} else {
		calls = append(calls,
			call{what: "snapshot", refusal: "unsupported", do: func() error { return errOf(t.CreateSnapshot(w.ctx, client.SnapshotRequest{SandboxID: s.id})) }},
			call{what: "clone", refusal: "unsupported", do: func() error { return errOf(t.CloneSandbox(w.ctx, client.CloneRequest{SandboxID: s.id})) }})
	}
	for _, c := range calls {
		c.what += ": " + s.id
		w.withoutWaking(s, func() { w.run(c) })
	}
}
