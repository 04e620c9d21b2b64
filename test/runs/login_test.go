package runs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/mtls"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/scriptagent"
	"github.com/paddock-dev/paddock/test/service"
)

func caFile(c *cluster.Cluster) string { return filepath.Join(config.TLSDir(c.DataDir), mtls.CAFile) }

// laptop runs commands in a network namespace from which only the master can be reached, with none of
// the cluster's settings.
type laptop struct {
	t          *testing.T
	c          *cluster.Cluster
	home, repo string
	address    string // the master's, as the laptop sees it
	namespace  string
}

func newLaptop(t *testing.T, c *cluster.Cluster) *laptop {
	l := &laptop{t: t, c: c, home: t.TempDir(), repo: c.Git.Clone(t, cluster.Repo)}
	var listener net.Listener
	var there netns.NsHandle
	ready := make(chan error)
	go func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread() // if the thread ended, Pdeathsig would kill the servers that it has started
		here, err := netns.Get()
		if err != nil {
			ready <- err
			return
		}
		if there, err = netns.New(); err == nil {
			err = exec.CommandContext(t.Context(), "ip", "link", "set", "lo", "up").Run()
		}
		if err == nil {
			listener, err = new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:443")
		}
		ready <- errors.Join(err, netns.Set(here), here.Close())
	}()
	c.Check(<-ready)
	t.Cleanup(func() { _ = errors.Join(listener.Close(), there.Close()) })
	l.namespace = fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), int(there))
	go func() {
		for {
			in, err := listener.Accept()
			if err != nil {
				return
			}
			go relayTCP(t.Context(), in, c.Getenv("PADDOCK_MASTER_LISTEN"))
		}
	}()
	scheme, _, _ := strings.Cut(c.CloudURL, ":")
	l.address = scheme + "://" + listener.Addr().String()
	return l
}

func relayTCP(ctx context.Context, in net.Conn, address string) {
	defer in.Close()
	out, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return
	}
	go func() {
		defer out.Close()
		_, _ = io.Copy(out, in)
	}()
	_, _ = io.Copy(in, out)
}

func (l *laptop) command(args ...string) *exec.Cmd {
	cmd := l.c.Command(args...)
	cmd.Path, cmd.Err = exec.LookPath("nsenter")
	cmd.Args = append([]string{"nsenter", "--net=" + l.namespace}, cmd.Args...)
	cmd.Dir, cmd.Env = l.repo, []string{"HOME=" + l.home, "PATH=" + os.Getenv("PATH")}
	return cmd
}

func (l *laptop) try(stdin string, args ...string) cluster.Result {
	cmd := l.command(args...)
	cmd.Stdin = strings.NewReader(stdin)
	return l.c.Exec(cmd)
}

func (l *laptop) must(args ...string) string {
	l.t.Helper()
	return l.pipe("", args...)
}

func (l *laptop) pipe(stdin string, args ...string) string {
	l.t.Helper()
	got := l.try(stdin, args...)
	if got.Code != 0 {
		l.t.Fatalf("%+v", got)
	}
	return strings.TrimSpace(got.Stdout)
}

// work uses each kind of request: uploads, builds, streams in both directions, and downloads. It
// returns a sandbox.
func (l *laptop) work() string {
	l.c.Check(os.WriteFile(filepath.Join(l.repo, "Dockerfile"), []byte("FROM template://base\nCOPY README.md /"), 0o600))
	l.must("tpl", "build", ".", "--alias", "mine")
	sandbox := l.must("sandbox", "create", "mine")
	wantInOrder(l.t, l.must("sandbox", "cp", sandbox+":/README.md", "-"), "# App")
	l.must("agent", "add", "mine", "--dir", scriptagent.Build(l.t), "--", "scriptagent")
	l.must("credential", "list")
	l.must("model", "list")
	l.must("workspace", "project", "list")

	run := l.must("run", "--detach", "--keep-open", "--agent", "mine", "--template", "mine", "say streamed")
	follower := startLive(l.t, l.command("run", "logs", "--follow", run))
	follower.await("streamed")
	l.pipe("echo typed >a.txt", "run", "shell", run, "--", "sh")
	l.must("run", "end", run)
	follower.finish(0)
	l.must("run", "wait", run)
	l.must("run", "fetch", run, "--branch", "result")
	wantInOrder(l.t, service.Git(l.t, l.repo, "show", "result:a.txt"), "typed")
	return sandbox
}

func TestAnOperatorLogsInToOneProcess(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{})
	l := newLaptop(t, c)
	wantInOrder(t, l.try("", "login", l.address).Stderr, "invalid_input", "--key-stdin")
	prompt := startOnTerminal(t, l.command("login", l.address))
	prompt.await("API key: ")
	c.Eventually("the echo to be off", func() bool {
		mode, err := unix.IoctlGetTermios(int(prompt.input.(*os.File).Fd()), unix.TCGETS)
		return err == nil && mode.Lflag&unix.ECHO == 0
	})
	prompt.typeText(c.APIKey + "\n")
	if shown := prompt.finish(0); strings.Contains(shown, c.APIKey) || strings.Contains(shown, "Warning") {
		t.Errorf("login printed %s", shown)
	}
	sandbox := l.work()
	wantInOrder(t, l.must("ui"), l.address+"/ui/")
	_, port, _ := strings.Cut(c.Getenv("PADDOCK_PROXY_LISTEN"), ":")
	wantInOrder(t, l.must("env"), strings.TrimSpace(c.Must("env")))

	cmd := l.command("mcp", "--all-sandboxes")
	requests, err := cmd.StdinPipe()
	c.Check(err)
	mcp := startLive(t, cmd)
	fmt.Fprintln(requests, `{"jsonrpc":"2.0","id":1,"method":"initialize","params":{"protocolVersion":"2025-06-18"}}`)
	mcp.await("\n")
	fmt.Fprintf(requests, `{"jsonrpc":"2.0","id":2,"method":"tools/call","params":{"name":"get_port_url","arguments":{"sandbox_id":%q,"port":80}}}`+"\n", sandbox)
	mcp.await(`"id":2`)
	mcp.await("\n")
	c.Check(requests.Close())
	wantInOrder(t, mcp.finish(0), sandbox+".localhost:"+port)
	l.must("sandbox", "delete", sandbox)

	l.must("logout")
	wantInOrder(t, l.must("agent", "list", "--address", l.address, "--api-key", c.APIKey, "--data-dir", l.home), "mine")
}

func TestATenantLogsInToSplitRolesWithTLSAndNoConsole(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Roles: cluster.SplitRoles, TLS: true, Env: []string{
		"PADDOCK_CONSOLE_ENABLED=false", "PADDOCK_CONSOLE_PORT_URL=https://{port}-{sandbox_id}.boxes.localhost/",
	}})
	c.Must("tenant", "create", "acme")
	c.Must("tpl", "share", cluster.Template)
	key := strings.TrimSpace(c.Must("key", "create", "--tenant", "acme", "--user", "alice", "--admin"))
	l := newLaptop(t, c)
	dir, copied := filepath.Join(l.home, ".config", "paddock"), filepath.Join(l.home, "ca.crt")
	wantNothingSaved := func() {
		t.Helper()
		if left, _ := os.ReadDir(dir); len(left) > 0 {
			t.Fatalf("saved: %v", left)
		}
	}
	c.Check(os.Symlink(caFile(c), copied))
	wantInOrder(t, l.try(key, "login", l.address, "--key-stdin").Stderr, "peer_unavailable", "--ca-file")
	wantInOrder(t, l.try("wrong", "login", l.address, "--key-stdin", "--ca-file", copied).Stderr, "unauthenticated")
	wantNothingSaved()
	l.pipe(c.APIKey, "login", l.address, "--key-stdin", "--ca-file", copied)
	c.Check(os.Remove(copied))
	wantInOrder(t, l.pipe(key+"\r\n", "login", l.address, "--key-stdin", "-o", "json"), `"acme"`, `"member"`, "true")
	if info, err := os.Stat(filepath.Join(dir, "login.json")); err != nil || info.Mode() != 0o600 {
		t.Errorf("the login file: %v, %v", info, err)
	}

	l.must("sandbox", "delete", l.work())
	if agents := c.Must("agent", "list"); strings.Contains(agents, "mine") {
		t.Errorf("the operator has the tenant's agent: %s", agents)
	}
	wantInOrder(t, l.try("", "ui").Stderr, "console.enabled")
	wantInOrder(t, l.must("env"), key, "E2B_DOMAIN='boxes.localhost'", "unset E2B_API_URL", dir)
	l.must("logout")
	wantNothingSaved()
}
