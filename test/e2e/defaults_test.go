package e2e

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/test/service"
)

// TestDefaults runs `paddock up` with none of the settings that the other tests use to clean up.
func TestDefaults(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.Unsetenv("PADDOCK_ON_STOP")
	c.start("up")
	c.Must("tpl", "create-from-image", "--image", busybox(t, service.Registry(t), "defaults:1"), "--alias", "box", "--writable-layer-size", "32Mi")
	var created struct {
		Sandbox struct {
			ID    string `json:"sandbox_id"`
			Token string `json:"envd_access_token"`
		}
	}
	if err := json.Unmarshal([]byte(c.Must("sandbox", "create", "box", "-o", "json")), &created); err != nil {
		t.Fatal(err)
	}
	id := created.Sandbox.ID
	t.Cleanup(func() { // even after a failure, no sandbox outlives the test
		c.stop()
		c.Setenv("PADDOCK_ON_STOP=kill")
		c.start("up")
	})
	c.Must("sandbox", "exec", id, "--", "sh", "-c", "echo private >/f")

	c.checkGuestToken(id, created.Sandbox.Token)
	c.checkLoopbackServers(id)
	for _, timeout := range []string{"1ms", "300ms"} {
		if _, errs, code := c.run("", "sandbox", "exec", "--timeout", timeout, "-o", "json", id, "--", "sleep", "60"); code == 0 || !strings.Contains(errs, "timed out after "+timeout) {
			t.Errorf("an exec past its timeout of %s: exit %d: %s", timeout, code, errs)
		}
	}
	c.checkStop(id)
	if strings.Contains(c.log("up"), c.apiKey()) || strings.Contains(c.log("up"), "open_guests") {
		t.Errorf("the log has the API key, or a warning for upgraded installations:\n%s", c.log("up"))
	}
}

func (c *cluster) file(name ...string) string {
	c.t.Helper()
	b, err := os.ReadFile(filepath.Join(c.Dir, filepath.Join(name...)))
	if err != nil {
		c.t.Fatal(err)
	}
	return strings.TrimSpace(string(b))
}

func (c *cluster) log(name string) string { return c.file(name + ".log") }
func (c *cluster) apiKey() string         { return c.file("data", "secrets", "api-key") }

// viaProxy returns the status and body of a GET to a port of a sandbox.
func (c *cluster) viaProxy(id string, port int, path string, header ...string) string {
	c.t.Helper()
	r, err := http.NewRequestWithContext(c.t.Context(), http.MethodGet, "http://"+c.Getenv("PADDOCK_PROXY_LISTEN")+path, nil)
	if err != nil {
		c.t.Fatal(err)
	}
	r.Host = fmt.Sprintf("%d-%s.localhost", port, id)
	if len(header) == 2 {
		r.Header.Set(header[0], header[1])
	}
	return get(r)
}

func get(r *http.Request) string {
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%d %s", response.StatusCode, body)
}

func (c *cluster) checkGuestToken(id, token string) {
	const read = "/files?path=/f&username=root"
	for _, try := range []struct{ header, value, want string }{
		{"X-Nothing", "x", "401 "},
		{"X-Access-Token", id, "401 "},
		{"X-Api-Key", token, "401 "},
		{"X-Access-Token", token, "200 private"},
		{"X-Api-Key", c.apiKey(), "200 private"},
		{"Authorization", "Bearer " + c.apiKey(), "200 private"},
	} {
		if got := c.viaProxy(id, 49983, read, try.header, try.value); !strings.HasPrefix(got, try.want) {
			c.t.Errorf("guest API with %s: %s, want %s", try.header, got, try.want)
		}
	}
	if out, errs, _ := c.run("", "sandbox", "exec", "--user", "user", id, "--", "wget", "-O-", "http://127.0.0.1:49983"+read); !strings.Contains(errs, "401") {
		c.t.Errorf("guest API from an unprivileged program inside: %s %s", out, errs)
	}
	open := strings.TrimSpace(c.Must("sandbox", "create", "box", "--secure=false"))
	if got := c.viaProxy(open, 49983, "/files?path=/etc/passwd"); !strings.HasPrefix(got, "200 root:") {
		c.t.Errorf("guest API after --secure=false: %s", got)
	}
	c.Must("sandbox", "delete", open)
}

func (c *cluster) checkLoopbackServers(id string) {
	c.Must("sandbox", "exec", id, "--", "sh", "-c", "busybox httpd -h / -p 127.0.0.1:8001 && busybox httpd -h / -p '[::1]:8002'")
	for _, port := range []int{8001, 8002} {
		if got := c.viaProxy(id, port, "/f"); !strings.HasPrefix(got, "403 ") {
			c.t.Errorf("port %d before it is exposed: %s", port, got)
		}
	}
	c.Must("sandbox", "url", id, "8009")
	if got := c.viaProxy(id, 8009, "/f"); !strings.HasPrefix(got, "502 ") || strings.Contains(got, "loopback") {
		c.t.Errorf("a port without a server: %s", got)
	}

	local := service.FreeAddr(c.t)
	forward := c.CommandContext(c.t.Context(), "sandbox", "port-forward", id, strings.TrimPrefix(local, "127.0.0.1:")+":8001")
	if err := forward.Start(); err != nil {
		c.t.Fatal(err)
	}
	defer func() { _, _ = forward.Process.Kill(), forward.Wait() }()
	r, err := http.NewRequestWithContext(c.t.Context(), http.MethodGet, "http://"+local+"/f", nil)
	if err != nil {
		c.t.Fatal(err)
	}
	c.eventually("the loopback server through port-forward", time.Minute, func() bool { return get(r) == "200 private\n" })

	upgrader := filepath.Join(c.Dir, "upgrader")
	build := exec.CommandContext(c.t.Context(), "go", "build", "-trimpath", "-o", upgrader, "./testdata/upgrader")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		c.t.Fatalf("%v: %s", err, out)
	}
	c.Must("sandbox", "cp", upgrader, id+":/upgrader")
	c.Must("sandbox", "exec", "-d", id, "--", "sh", "-c", "busybox chmod +x /upgrader; /upgrader 127.0.0.1:8003")
	c.Must("sandbox", "update", id, "--port", "8001,8002,8003")
	for _, port := range []int{8001, 8002} {
		if got := c.viaProxy(id, port, "/f"); got != "200 private\n" {
			c.t.Errorf("port %d once it is exposed: %s", port, got)
		}
	}
	c.eventually("an echo over a WebSocket upgrade", time.Minute, func() bool { return c.echoesAfterUpgrade(id, 8003) })
}

func (c *cluster) echoesAfterUpgrade(id string, port int) bool {
	conn, err := net.Dial("tcp", c.Getenv("PADDOCK_PROXY_LISTEN"))
	if err != nil {
		c.t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprintf(conn, "GET / HTTP/1.1\r\nHost: %d-%s.localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n", port, id)
	from := bufio.NewReader(conn)
	response, err := http.ReadResponse(from, nil)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusSwitchingProtocols {
		return false
	}
	fmt.Fprintln(conn, "ping")
	echo, err := from.ReadString('\n')
	return err == nil && echo == "ping\n"
}

// checkStop relies on the server that checkLoopbackServers left running.
func (c *cluster) checkStop(id string) {
	up := c.Process("up")
	if err := syscall.Kill(-up.PID, syscall.SIGINT); err != nil { // Ctrl-C reaches the whole process group
		c.t.Fatal(err)
	}
	if <-up.Exited; up.State() != "exit status 0" || !strings.Contains(c.log("up"), "Kept 1 running sandbox") {
		c.t.Errorf("the stop: %s", up.State())
	}
	c.live = nil
	c.Setenv("PADDOCK_ON_STOP=kill")
	c.start("up")
	if got := c.Must("sandbox", "exec", id, "--", "wget", "-qO-", "http://127.0.0.1:8001/f"); got != "private\n" {
		c.t.Errorf("the file and the server after the next start: %q", got)
	}
	c.stop()
	if !strings.Contains(c.log("up"), "Deleted 1 running sandbox") {
		c.t.Error("the stop with on_stop=kill did not report the deleted sandbox")
	}
	c.start("up")
	if info := c.Must("sandbox", "info", id); strings.Contains(info, "RUNNING") || !strings.Contains(info, "on_stop=kill") {
		c.t.Errorf("info after that stop:\n%s", info)
	}
}
