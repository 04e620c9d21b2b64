package runs

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
)

// sshRig runs OpenSSH's programs with the entry that `paddock sandbox ssh-config` printed.
type sshRig struct {
	*cluster.Cluster
	t        *testing.T
	config   string
	id, host string // of a sandbox that the cases share
}

func testSSH(t *testing.T, c *cluster.Cluster) {
	files := append(service.ProgramFiles(t, "bash", "rsync", "scp"),
		service.File{Name: "tmp/", Mode: 0o1777}, service.File{Name: "root/", Mode: 0o700},
		service.File{Name: "etc/passwd", Body: "root:x:0:0::/root:/bin/sh\ndev:x:1001:1001::/tmp:/usr/sbin/nologin\n"})
	busybox, err := os.ReadFile(service.Busybox(t))
	c.Check(err)
	files = append(files, service.File{Name: "bin/busybox", Body: string(busybox), Mode: 0o755})
	for applet := range strings.FieldsSeq("sh cat chmod id mkdir mv ps seq sleep stat stty tty yes") {
		files = append(files, service.File{Name: "bin/" + applet, Link: "busybox"})
	}
	c.AddTemplate("ssh", service.Image(t, c.Registry, "ssh", files...))

	// The entry alone must lead to the server, whatever its directory is called.
	dataDir := filepath.Join(t.TempDir(), `it's 100%h "$here"`)
	c.Check(os.Symlink(c.DataDir, dataDir))
	entry := c.Try("sandbox", "ssh-config", "--data-dir", dataDir)
	if entry.Code != 0 || strings.Contains(entry.Stdout, c.APIKey) || !strings.Contains(entry.Stderr, "omits your API key") {
		t.Fatalf("%+v", entry)
	}
	shared := sshRig{Cluster: c, t: t, config: filepath.Join(t.TempDir(), "config")}
	c.Check(os.WriteFile(shared.config, []byte(entry.Stdout), 0o600))
	shared = shared.newSandbox("--env", "COLOR=green", "--port", "80")
	for name, test := range map[string]func(sshRig){
		"commands": sshCommands, "script": sshScript, "terminal": sshTerminal, "access": sshAccess, "lifecycle": sshLifecycle, "activity": sshActivity,
		"run": sshIntoRun, "copies": sshCopies, "sftp": sshSFTP, "forwarding": sshForwarding, "idle": sshIdle,
		"startup files": sshStartupFiles, "editor": sshEditorInRun, "names": sshNames,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := shared
			r.Cluster, r.t = c.For(t), t
			test(r)
		})
	}
}

// newSandbox returns the rig for a new sandbox.
func (r sshRig) newSandbox(flags ...string) sshRig {
	return r.at(r.Must(append([]string{"sandbox", "create", "ssh"}, flags...)...))
}

func (r sshRig) at(id string) sshRig {
	r.id = strings.TrimSpace(id)
	r.host = r.id + ".paddock"
	return r
}

// command returns ssh, scp, sftp or rsync, without Paddock's variables, as an editor would start it.
func (r sshRig) command(program string, args ...string) *exec.Cmd {
	r.t.Helper()
	path, err := service.Program(program)
	r.Check(err)
	config := []string{"-F", r.config}
	if program == "rsync" {
		config = []string{"-e", "ssh -F '" + r.config + "'"}
	}
	cmd := r.Command()
	cmd.Path, cmd.Args = path, slices.Concat([]string{program}, config, args)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + r.Dir, "TERM=xterm-256color"}
	return cmd
}

// must runs a command that must succeed without a prompt or a warning, and returns its output.
func (r sshRig) must(program string, args ...string) string {
	r.t.Helper()
	result := r.Exec(r.command(program, args...))
	if result.Code != 0 || result.Stderr != "" {
		r.t.Fatalf("%s: %+v", program, result)
	}
	return result.Stdout
}

// start starts ssh with a pipe as its input.
func (r sshRig) start(args ...string) (live *liveCommand, closeInput func() error) {
	r.t.Helper()
	cmd := r.command("ssh", args...)
	input, err := cmd.StdinPipe()
	r.Check(err)
	live = startLive(r.t, cmd)
	live.input = input
	return live, input.Close
}

// awaitNoProcess waits until no command line in the sandbox contains one of the texts.
func (r sshRig) awaitNoProcess(texts ...string) {
	r.t.Helper()
	r.Eventually(fmt.Sprintf("the end of %q", texts), func() bool {
		list := r.Must("sandbox", "exec", r.id, "--", "ps")
		return !slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(list, text) })
	})
}

func randomText(size int) string {
	b := make([]byte, size)
	_, _ = rand.Read(b) // never fails
	return string(b)
}

func sshCommands(r sshRig) {
	t := r.t
	cmd := r.command("ssh", "-o", "SetEnv=SHAPE=round", r.host, `cat; echo "$COLOR $SHAPE $USER $PWD $SHELL" >&2; tty; exit 42`)
	data := randomText(5 << 20) // more than a channel's window
	cmd.Stdin = strings.NewReader(data)
	result := r.Exec(cmd)
	wantEqual(t, "status", result.Code, 42)
	wantEqual(t, "stderr", result.Stderr, "green round root /root /bin/sh\n")
	wantEqual(t, "the output is the input", result.Stdout == data+"not a tty\n", true)

	wantEqual(t, "user", r.must("ssh", "dev@"+r.host, "echo $(id -u) $SHELL"), "1001 /bin/bash\n")
	wantEqual(t, "a child's late output", r.must("ssh", r.host, "(sleep 1; echo late) &"), "late\n")
	killed := r.Exec(r.command("ssh", "-v", r.host, "kill -TERM $$"))
	wantEqual(t, "status after a signal", killed.Code, 255)
	wantContains(t, killed.Stderr, "exit-signal")

	// A command ends when its output has no reader.
	endless := r.command("ssh", r.host, "yes")
	output, err := endless.StdoutPipe()
	r.Check(err)
	r.Check(endless.Start())
	_, err = output.Read(make([]byte, 1))
	r.Check(err)
	r.Check(output.Close())
	if err := endless.Wait(); !endless.ProcessState.Exited() {
		t.Errorf("ssh did not exit: %v", err)
	}

	direct := r.Try("sandbox", "ssh", "dev@"+r.id, "--", "-o", "SetEnv=SHAPE=flat", "echo $USER $SHAPE; exit 3")
	if direct.Code != 3 || direct.Stdout != "dev flat\n" {
		t.Errorf("%+v", direct)
	}
}

// sshScript does what editors do: it feeds a shell one command at a time, and leaves a server running.
func sshScript(r sshRig) {
	shell, closeInput := r.start("-T", "-v", "-o", "ServerAliveInterval=1", "-o", "ServerAliveCountMax=100", "-o", "RekeyLimit=64K", r.host, "sh")
	shell.typeText("sleep 601 </dev/null >/dev/null 2>&1 & echo $! >/tmp/server.pid; sleep 3; seq 100000 >&2; echo first$?\n")
	shell.await("first0\n")
	shell.typeText("echo second$?\n")
	shell.await("second0\n")
	r.Check(closeInput())
	shell.finish(0)
	r.must("ssh", r.host, "kill $(cat /tmp/server.pid)")
}

func sshTerminal(r sshRig) {
	shell := startOnTerminal(r.t, r.command("ssh", "dev@"+r.host))
	shell.await("$ ")
	shell.typeText("echo $TERM $(tty)\n")
	shell.await("xterm-256color /dev/pts/")

	window, _ := shell.input.(*os.File)
	r.Check(unix.IoctlSetWinsize(int(window.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 31, Col: 97}))
	shell.typeText(`until [ "$(stty size)" = "31 97" ]; do sleep 0.1; done; echo resized$?` + "\n")
	shell.await("resized0")

	shell.typeText("echo reading$? | cat - /dev/tty\n")
	shell.await("reading0")
	shell.typeText("\x03")
	shell.await("$ ")
	shell.typeText("echo status$?\n")
	shell.await("status130")

	// No output is lost at the exit, and a background job does not delay it.
	shell.typeText("sleep 603 & seq 20000; exit 7\n")
	wantContains(r.t, shell.finish(7), "\n19999\r\n20000\r\n")

	dropped, _ := r.start("-tt", r.host, "echo started; exec sleep 604")
	dropped.await("started")
	r.Check(dropped.cmd.Process.Kill())
	dropped.finish(-1)
	r.awaitNoProcess("sleep 604")
}

// wantRefusal checks the error of `paddock sandbox ssh`, and that ssh shows the same one.
func (r sshRig) wantRefusal(code, target string, env ...string) {
	r.t.Helper()
	own, ssh := r.Command("sandbox", "ssh", "-o", "json", target, "--", "echo in"), r.command("ssh", target+".paddock", "echo in")
	own.Env, ssh.Env = append(own.Env, env...), append(ssh.Env, env...)
	first, second := r.Exec(own), r.Exec(ssh)
	var got struct {
		Error struct{ Code, Remedy string }
	}
	if json.Unmarshal([]byte(first.Stderr), &got) != nil || got.Error.Code != code || first.Code == 0 || first.Code == 255 || first.Stdout != "" {
		r.t.Fatalf("want %s: %+v", code, first)
	}
	if second.Code != 255 || second.Stdout != "" || !strings.Contains(second.Stderr, "Remedy: "+got.Error.Remedy) {
		r.t.Errorf("want %s: %+v", code, second)
	}
}

func sshAccess(r sshRig) {
	newKey := func(tenant, role string) (id, variable string) {
		var key struct{ ID, Secret string }
		r.Check(json.Unmarshal([]byte(r.Must("key", "create", "--tenant", tenant, "--role", role, "-o", "json")), &key))
		return key.ID, "PADDOCK_API_KEY=" + key.Secret
	}
	r.Must("tenant", "create", "neighbor")
	_, reader := newKey("default", "read-only")
	_, neighbor := newKey("neighbor", "member")
	r.wantRefusal("permission_denied", r.id, reader)
	r.wantRefusal("sandbox_not_found", r.id, neighbor)
	r.wantRefusal("sandbox_not_found", "i"+strings.Repeat("1", 24))
	r.wantRefusal("sandbox_not_found", "web")
	r.wantRefusal("not_found", "db-1") // it could also abbreviate a run
	r.wantRefusal("invalid_input", "a_b")
	r.wantRefusal("invalid_input", "nobody@"+r.id)

	// The server has only its user's rights, and the user's other processes cannot open its streams.
	wantEqual(r.t, "access", r.must("ssh", "dev@"+r.host, "for f in /root /proc/$PPID/fd/0 /proc/$PPID/mem /tmp; do (: <$f) 2>/dev/null && echo $f; done"), "/tmp\n")
	if result := r.Exec(r.command("scp", r.config, "dev@"+r.host+":/root/")); result.Code == 0 {
		r.t.Errorf("dev wrote to /root: %+v", result)
	}

	id, member := newKey("default", "member")
	cmd := r.command("ssh", "-tt", r.host, "echo started; exec sleep 605")
	cmd.Env = append(cmd.Env, member)
	session := startLive(r.t, cmd)
	session.await("started")
	r.Must("key", "revoke", id)
	session.finish(255)
	r.awaitNoProcess("sleep 605")
}

func sshNames(r sshRig) {
	for _, name := range []string{"ide", "cafe"} { // they begin like a sandbox's ID and like a run's
		named := r.newSandbox("--name", name, "--env", "COLOR="+name)
		wantEqual(r.t, "by name", r.must("ssh", name+".paddock", "echo $COLOR"), name+"\n")
		wantEqual(r.t, "by the end of its ID", r.Must("sandbox", "ssh", "dev@"+named.id[17:], "--", "echo $COLOR"), name+"\n")
		r.Must("sandbox", "delete", name)
	}
}

func sshLifecycle(r sshRig) {
	r = r.newSandbox()
	session, _ := r.start("-tt", r.host, "echo kept >note; echo started; exec sleep 606")
	session.await("started")
	clone := r.at(r.Must("sandbox", "clone", r.id))
	r.Must("sandbox", "pause", r.id)
	session.finish(255)
	r.wantRefusal("sandbox_not_ready", r.id)
	r.Must("sandbox", "resume", r.id)
	for _, box := range []sshRig{r, clone} {
		box.awaitNoProcess("sleep 606", "serve-ssh")
		wantEqual(r.t, "note", box.must("ssh", box.host, "cat note"), "kept\n")
	}
	r.Must("sandbox", "delete", clone.id)
	r.wantRefusal("sandbox_gone", clone.id)

	// An older guest rejects the server's flag, as this one rejects any unknown flag.
	r.must("ssh", r.host, `cd /.paddock; mv guest real; printf '#!/bin/sh\nexec /.paddock/real --unknown\n' >guest; chmod +x guest`)
	r.wantRefusal("guest_outdated", r.id)
}

// sshActivity checks that a silent connection keeps restarting the idle timer.
func sshActivity(r sshRig) {
	r = r.newSandbox("--timeout", "1h")
	session, closeInput := r.start(r.host, "echo started; cat")
	session.await("started")
	expiry := func() string {
		s, err := r.Master.GetSandbox(r.t.Context(), r.id)
		r.Check(err)
		return s.EndAt
	}
	first := expiry()
	r.Eventually("a later expiry", func() bool { return expiry() != first })
	r.Check(closeInput())
	session.finish(0)
}

func sshIdle(r sshRig) {
	r = r.newSandbox("--idle-pause", "100ms")
	asleep := func(id string) {
		r.Eventually("the idle pause", func() bool {
			s, err := r.Master.GetSandbox(r.t.Context(), id)
			return err == nil && s.Idle && s.Status == "PAUSED"
		})
	}
	asleep(r.id)
	session, closeInput := r.start(r.host, "echo started; cat")
	session.await("started")
	other := r.newSandbox("--idle-pause", "100ms").id
	asleep(other) // the session has been quiet for longer
	r.Check(closeInput())
	session.finish(0)
	asleep(r.id)
	r.Check(r.Master.DeleteSandbox(r.t.Context(), r.id))
	r.Check(r.Master.DeleteSandbox(r.t.Context(), other))
}

func sshIntoRun(r sshRig) {
	id := r.Detach("say ready", "--keep-open")
	const show = "echo $(id -u):$(id -g) $PWD $HOME $PATH"
	r.Must("run", "wait", "--idle", id)
	short := id[len(id)-8:] + ".paddock"
	got := r.must("ssh", short, show)
	wantContains(r.t, got, "1000:1000 /workspace/repo /workspace/")
	wantEqual(r.t, "environment", got, r.Must("run", "shell", id, "--", "sh", "-c", show))
	wantContains(r.t, r.Must("sandbox", "ssh", "root@"+id, "--", show), "0:0 /workspace/repo /root ")

	note := filepath.Join(r.t.TempDir(), "note.txt")
	r.Check(os.WriteFile(note, []byte("from my editor"), 0o644))
	r.must("scp", note, short+":")
	r.Must("run", "end", id)
	r.WaitDone(id)
	wantEqual(r.t, "delivered", r.Delivered(id, cluster.Repo, "note.txt"), "from my editor")
	r.wantRefusal("execution_closed", id)
}
