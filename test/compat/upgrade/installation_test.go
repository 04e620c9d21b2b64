package upgrade

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/mount/mounttest"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/networktest"
	"github.com/paddock-dev/paddock/test/service"
)

// installation is one machine with its programs and its data.
type installation struct {
	t   *testing.T
	dir string
	env []string
	git *service.GitServer

	master, cloud, proxy string // addresses

	roles   []string    // a process for each
	servers []*exec.Cmd // empty while stopped
}

var subnets atomic.Int32

func newInstallation(t *testing.T, dsn string) *installation {
	subnet := fmt.Sprintf("10.236.%d.0/22", subnets.Add(4)%256)
	dir := networktest.TempDir(t, "data")
	in := &installation{t: t, dir: dir, git: service.NewGitServer(t), master: service.FreeAddr(t), cloud: service.FreeAddr(t), proxy: service.FreeAddr(t)}
	in.roles = []string{"up"}
	center := service.FreeAddr(t)
	in.env = []string{
		"PATH=" + os.Getenv("PATH"), "PADDOCK_DATA_DIR=" + in.path("data"), "PADDOCK_DATABASE_DSN=" + dsn, "PADDOCK_SANDBOX_SUBNET=" + subnet,
		"PADDOCK_MASTER_LISTEN=" + in.master, "CUBE_TEMPLATE_CENTER_LISTEN=" + center, "CUBE_TEMPLATE_CENTER_ADDR=http://" + center,
		"PADDOCK_CUBELET_LISTEN=" + service.FreeAddr(t), "PADDOCK_PROXY_LISTEN=" + in.proxy,
		"CLOUD_CONTROL_GRPC_ADDR=" + service.FreeAddr(t), "CLOUD_CONTROL_HTTP_ADDR=" + in.cloud,
		"PADDOCK_HEARTBEAT_INTERVAL=500ms", "PADDOCK_SWEEP_INTERVAL=1s", acmeKeySetting,
		"PADDOCK_CUBELET_METRICS_LISTEN=" + service.FreeAddr(t),
		"PADDOCK_CPU_OVERCOMMIT=20", "PADDOCK_CONTROLLER_ALLOWED_ADDRESSES=" + in.git.Host, "PADDOCK_CONTROLLER_UPSTREAM_CA_FILE=" + in.git.CAFile,
	}
	check(t, os.Mkdir(in.path("bin"), 0o755))
	t.Cleanup(in.remove)
	return in
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (in *installation) path(elem ...string) string {
	return filepath.Join(append([]string{in.dir}, elem...)...)
}

// install replaces the programs in place, as an operator does.
func (in *installation) install(from, remedy string) {
	in.t.Helper()
	names := []string{"paddock", "paddock-guest", "runsc"}
	if _, err := os.Stat(in.path("bin", "microvm")); err == nil {
		names = append(names, "paddock-vminit")
	}
	for _, name := range names {
		if out, err := exec.CommandContext(in.t.Context(), "install", filepath.Join(from, name), in.path("bin")).CombinedOutput(); err != nil {
			in.t.Fatalf("%v: %s: run %s", err, out, remedy)
		}
	}
}

// spawn starts a role, and waits for its banner.
func (in *installation) spawn(role string, env ...string) *exec.Cmd {
	in.t.Helper()
	log, err := os.OpenFile(in.path("log"), os.O_WRONLY|os.O_APPEND, 0)
	check(in.t, err)
	defer log.Close()
	earlier, server := len(in.log()), exec.Command(in.path("bin", "paddock"), role)
	server.Env, server.Stdout, server.Stderr = slices.Concat(in.env, env), log, log
	server.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	check(in.t, server.Start())
	in.servers = append(in.servers, server)
	in.eventually("the start of "+role, func() bool { return strings.Contains(in.log()[earlier:], ", data in ") })
	return server
}

// start starts the roles and waits until the host has registered again.
func (in *installation) start(env ...string) {
	in.t.Helper()
	check(in.t, os.WriteFile(in.path("log"), nil, 0o600))
	began := time.Now()
	for _, role := range in.roles {
		in.spawn(role, env...)
	}
	in.eventually("a healthy host", func() bool {
		var hosts []struct {
			Health     string    `json:"health"`
			Registered time.Time `json:"registered_at"`
		}
		out, err := in.try("host", "list", "-o", "json")
		return err == nil && json.Unmarshal([]byte(out), &hosts) == nil && len(hosts) == 1 && hosts[0].Health == "healthy" && hosts[0].Registered.After(began)
	})
}

func (in *installation) stop() {
	in.t.Helper()
	for len(in.servers) > 0 {
		in.stopServer(in.servers[len(in.servers)-1])
	}
}

func (in *installation) stopServer(server *exec.Cmd) {
	in.t.Helper()
	in.servers = slices.DeleteFunc(in.servers, func(s *exec.Cmd) bool { return s == server })
	check(in.t, server.Process.Signal(syscall.SIGTERM))
	if err := server.Wait(); err != nil {
		in.t.Errorf("stop: %v\n%s", err, in.log())
	}
}

// upgrade restarts the server with today's programs.
func (in *installation) upgrade() {
	in.t.Helper()
	in.stop()
	in.install(todaysPrograms(), "make build")
	in.start()
}

// log returns what the server has written since its last start.
func (in *installation) log() string {
	text, err := os.ReadFile(in.path("log"))
	if err != nil {
		return err.Error()
	}
	return string(text)
}

func (in *installation) eventually(what string, holds func() bool) {
	in.t.Helper()
	for end := time.Now().Add(3 * time.Minute); !holds(); <-time.After(100 * time.Millisecond) {
		if time.Now().After(end) {
			in.t.Fatalf("timed out waiting for %s\n%s", what, in.log())
		}
	}
}

// try runs the installed CLI.
func (in *installation) try(args ...string) (string, error) { return in.tryWith(process{}, args...) }

// process is the working directory and the standard input of a command.
type process struct{ dir, stdin string }

func (in *installation) tryWith(p process, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 6*time.Minute)
	defer cancel()
	var problems strings.Builder
	cmd := exec.CommandContext(ctx, in.path("bin", "paddock"), args...)
	cmd.Env, cmd.Dir, cmd.Stdin, cmd.Stderr = in.env, p.dir, strings.NewReader(p.stdin), &problems
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("paddock %s: %w: %s%s", strings.Join(args, " "), err, out, &problems)
	}
	return strings.TrimSpace(string(out)), nil
}

func (in *installation) run(args ...string) string {
	in.t.Helper()
	return in.runWith(process{}, args...)
}

func (in *installation) runWith(p process, args ...string) string {
	in.t.Helper()
	out, err := in.tryWith(p, args...)
	if err != nil {
		in.t.Fatalf("%v\n%s", err, in.log())
	}
	return out
}

func (in *installation) shell(id, script string) string {
	in.t.Helper()
	return in.run("sandbox", "exec", id, "--", "sh", "-c", script)
}

func (in *installation) send(req *http.Request) (int, string) {
	in.t.Helper()
	req.Close = true // the server is restarted
	response, err := http.DefaultClient.Do(req)
	check(in.t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	check(in.t, err)
	return response.StatusCode, string(body)
}

// call makes a request with the API key of the first start. It must succeed.
func (in *installation) call(method, url, body string) string {
	in.t.Helper()
	key, err := os.ReadFile(in.path("data", "secrets", "api-key"))
	check(in.t, err)
	req, err := http.NewRequestWithContext(in.t.Context(), method, "http://"+url, strings.NewReader(body))
	check(in.t, err)
	req.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(key)))
	req.Header.Set("Idempotency-Key", "upgrade")
	status, text := in.send(req)
	if status >= http.StatusMultipleChoices {
		in.t.Fatalf("%s %s: %d %s", method, url, status, text)
	}
	return text
}

// guestStatus reads a file through the proxy with the sandbox's id and token, if any.
func (in *installation) guestStatus(id, token string) int {
	in.t.Helper()
	req, err := http.NewRequestWithContext(in.t.Context(), http.MethodGet, "http://"+in.proxy+"/files?path=/etc/passwd", nil)
	check(in.t, err)
	if req.Host = "49983-" + id + ".localhost"; token != "" {
		req.Header.Set("X-Access-Token", token)
	}
	status, _ := in.send(req)
	return status
}

// leftovers lists what the installation still holds on the machine.
func (in *installation) leftovers() (left []string) {
	tag := sha256.Sum256([]byte(in.path("data", "cubelet")))
	own := regexp.MustCompile(fmt.Sprintf(`%s|\b(pd|paddock[-_])%x(\b|_)`, regexp.QuoteMeta(in.dir), tag[:2]))
	const list = `ps -ww -eo pid,args; ip -brief link; ip netns; cat /proc/self/mountinfo; printf '%s\n' /sys/fs/cgroup/paddock-* /sys/fs/cgroup/*/paddock-*`
	out, err := exec.Command("sh", "-ec", list).CombinedOutput()
	if err != nil {
		in.t.Errorf("%v: %s", err, out)
	}
	left, err = mounttest.LoopDevices(in.dir + "/")
	check(in.t, err)
	return append(left, slices.DeleteFunc(strings.Split(string(out), "\n"), func(line string) bool { return !own.MatchString(line) })...)
}

// remove has the server end whatever a failed test left running, and deletes the files.
func (in *installation) remove() {
	in.stop()
	if len(in.leftovers()) > 0 {
		in.start("PADDOCK_ON_STOP=kill")
		in.stop()
	}
	check(in.t, os.RemoveAll(in.dir))
}

func todaysPrograms() string { return cmp.Or(os.Getenv("PADDOCK_BIN"), "../../../bin") }
