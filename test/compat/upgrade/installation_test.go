package upgrade

import (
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
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/mount/mounttest"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
)

// installation is one machine with its programs and its data.
type installation struct {
	*cluster.Cluster
	t *testing.T

	master, cloud, proxy string // addresses

	roles   []string // a process for each
	started bool
}

// newInstallation prepares an installation that generates its own API key and keeps its sandboxes when it stops.
func newInstallation(t *testing.T, o cluster.Options) *installation {
	o.Defaults = true
	git := service.NewGitServer(t)
	in := &installation{Cluster: cluster.Prepare(t, o), t: t, roles: []string{"up"}}
	in.Git = git
	in.master, in.cloud, in.proxy = in.Getenv("PADDOCK_MASTER_LISTEN"), in.Getenv("CLOUD_CONTROL_HTTP_ADDR"), in.Getenv("PADDOCK_PROXY_LISTEN")
	in.Unsetenv("PADDOCK_API_KEY", "PADDOCK_ON_STOP")
	in.Setenv("CUBE_TEMPLATE_CENTER_ADDR=http://"+in.Getenv("CUBE_TEMPLATE_CENTER_LISTEN"),
		"PADDOCK_HEARTBEAT_INTERVAL=500ms", "PADDOCK_SWEEP_INTERVAL=1s", acmeKeySetting,
		"PADDOCK_CPU_OVERCOMMIT=20", "PADDOCK_CONTROLLER_ALLOWED_ADDRESSES="+git.Host, "PADDOCK_CONTROLLER_UPSTREAM_CA_FILE="+git.CAFile)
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
	return filepath.Join(append([]string{in.Dir}, elem...)...)
}

// start starts the roles and waits until the host has registered again.
func (in *installation) start(env ...string) {
	in.t.Helper()
	began := time.Now()
	for _, role := range in.roles {
		in.WaitStarted(in.Spawn(role, role, env...))
	}
	in.started = true
	in.Eventually("a healthy host", func() bool {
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
	if in.started {
		for _, role := range slices.Backward(in.roles) {
			in.Stop(role)
		}
	}
	in.started = false
}

// upgrade restarts the server with today's programs.
func (in *installation) upgrade() {
	in.t.Helper()
	in.stop()
	in.InstallCurrent()
	in.start()
}

// log returns what the servers have written since their last start.
func (in *installation) log() (text string) {
	for _, name := range in.roles {
		if p := in.Process(name); p != nil {
			text += p.Output()
		}
	}
	return text
}

// try runs the installed CLI.
func (in *installation) try(args ...string) (string, error) { return in.tryWith(process{}, args...) }

// process is the working directory and the standard input of a command.
type process struct{ dir, stdin string }

func (in *installation) tryWith(p process, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 6*time.Minute)
	defer cancel()
	var problems strings.Builder
	cmd := in.CommandContext(ctx, args...)
	cmd.Dir, cmd.Stdin, cmd.Stderr = p.dir, strings.NewReader(p.stdin), &problems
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
	in.Check(err)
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
	own := regexp.MustCompile(fmt.Sprintf(`%s|\b(pd|paddock[-_])%x(\b|_)`, regexp.QuoteMeta(in.Dir), tag[:2]))
	const list = `ps -ww -eo pid,args; ip -brief link; ip netns; cat /proc/self/mountinfo; printf '%s\n' /sys/fs/cgroup/paddock-* /sys/fs/cgroup/*/paddock-*`
	out, err := exec.Command("sh", "-ec", list).CombinedOutput()
	if err != nil {
		in.t.Errorf("%v: %s", err, out)
	}
	left, err = mounttest.LoopDevices(in.Dir + "/")
	check(in.t, err)
	return append(left, slices.DeleteFunc(strings.Split(string(out), "\n"), func(line string) bool { return !own.MatchString(line) })...)
}

// remove has the server end whatever a failed test left running.
func (in *installation) remove() {
	in.stop()
	if len(in.leftovers()) > 0 {
		in.start("PADDOCK_ON_STOP=kill")
		in.stop()
	}
}
