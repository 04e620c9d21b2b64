package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"go.opentelemetry.io/otel"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/clientfile"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/networktest"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime/runtimetest"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

// up is `paddock up` in this process.
type up struct {
	dir, config                    string
	master, centre, cubelet, proxy string // host:port
	apiKey                         string
	log                            *output
	api                            *client.Client
}

// output is what several goroutines write and a test reads.
type output struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (o *output) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(b)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

func check(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

// bannerWatch is the standard error of `up`. It calls seen before the write of
// the banner's last lines returns: no user is faster.
type bannerWatch struct {
	io.Writer
	seen func()
}

func (w bannerWatch) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte("Next, in another terminal")) {
		w.seen()
	}
	return w.Writer.Write(b)
}

// connect finds the master as the command line does, and demands a healthy host.
func (u *up) connect(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	left, err := clientfile.Master.Read(u.dir)
	if err != nil {
		return err
	}
	u.apiKey, u.api = left.APIKey, client.New(left.Address, left.APIKey)
	list, err := u.api.ListHosts(ctx)
	if err == nil && (len(list) != 1 || list[0].Health != "healthy") {
		err = fmt.Errorf("want one healthy host, got %+v", list)
	}
	return err
}

// startUp starts it and waits for its banner, by when its host must be healthy.
// With the test it must stop cleanly.
func startUp(t *testing.T) *up {
	t.Helper()
	tier.Integration(t)
	dir := networktest.TempDir(t, "data")
	u := &up{
		dir: filepath.Join(dir, "data"), config: filepath.Join(dir, "paddock.yaml"), log: &output{},
		master: service.FreeAddr(t), centre: service.FreeAddr(t), cubelet: service.FreeAddr(t), proxy: service.FreeAddr(t),
	}
	// The host has room for the sandboxes of all scripts at once.
	check(t, os.WriteFile(u.config, fmt.Appendf(nil, `data_dir: %s
log: {level: debug, format: json}
master: {listen: %s, sweep_interval: 500ms, host_stale_after: 20s}
templatecenter: {listen: %s, guest_binary: %s}
cubelet: {listen: %s, runsc: %s, heartbeat_interval: 300ms, capacity_cpu_milli: 2000, cpu_overcommit: 20, mem_overcommit: 3, max_sandboxes: 32, on_stop: kill, drivers: [runsc, oci]}
proxy: {listen: %s}
control: {grpc_addr: %s, http_addr: "127.0.0.1:0"}
`, u.dir, u.master, u.centre, runtimetest.Build(t, "cmd/paddock-guest"), u.cubelet, runtimetest.Runsc(t), u.proxy, service.FreeAddr(t)), 0o600))
	ctx, cancel := context.WithCancel(context.Background())
	ended, announced := make(chan int, 1), make(chan error, 1)
	go func() {
		defer close(announced)
		stderr := bannerWatch{u.log, func() { announced <- u.connect(ctx) }}
		ended <- run(ctx, []string{"up", "--config", u.config}, strings.NewReader(""), io.Discard, stderr)
	}()
	t.Cleanup(func() {
		cancel()
		if code := <-ended; code != 0 || t.Failed() {
			t.Errorf("up ended with %d\n%s", code, tail(u.log.String()))
		}
	})
	if err, printed := <-announced; !printed || err != nil {
		t.Fatalf("banner printed: %t, %v", printed, err)
	}
	return u
}

func tail(s string) string { return s[max(0, len(s)-4000):] }

// template makes the template called box, which has a shell.
func (u *up) template(t *testing.T) {
	t.Helper()
	b, err := os.ReadFile(service.Busybox(t))
	check(t, err)
	files := []service.File{{Name: "bin/busybox", Body: string(b), Mode: 0o755}, {Name: "etc/passwd", Body: "root:x:0:0:root:/root:/bin/sh\n"}}
	for _, tool := range []string{"sh", "cat", "echo", "sleep", "head", "yes", "wc", "stty"} {
		files = append(files, service.File{Name: "bin/" + tool, Link: "busybox"})
	}
	image := service.Image(t, service.Registry(t), "box:1", files...)
	code, _, errs := u.run("", "tpl", "create-from-image", "--image", image, "--alias", "box", "--writable-layer-size", "32Mi")
	if code != 0 {
		t.Fatalf("template: %d\n%s\n%s", code, errs, tail(u.log.String()))
	}
}

// run is one command line in this process.
func (u *up) run(stdin string, args ...string) (code int, stdout, stderr string) {
	var out, errs output
	code = run(context.Background(), append([]string{"--address", "http://" + u.master, "--api-key", u.apiKey}, args...), strings.NewReader(stdin), &out, &errs)
	return code, out.String(), errs.String()
}

// TestUp runs everything that needs a running system on one.
func TestUp(t *testing.T) {
	u := startUp(t)
	u.template(t)
	t.Run("the cubelet's face is watched", u.testFaceIsWatched)
	t.Run("what the tracer loses is logged", u.testTracerIsLogged)
	t.Run("exec", u.testExec)
	t.Run("sandbox run", u.testSandboxRun)
	t.Run("sandbox run of images", u.testRunOfImages)
	t.Run("sandbox run in a new directory", u.testRunCreatesItsDirectory)
	t.Run("names of snapshots", u.testSnapshotNames)
	t.Run("through a proxy", u.testClientProxy)
	t.Run("scripts", func(t *testing.T) {
		for _, name := range []string{"silent", "quiet"} { // scripts run side by side, and one removes its host
			u.silentHost(t, name)
		}
		scripts(t, "testdata/up", map[string]string{"PADDOCK_DATA_DIR": u.dir, "PADDOCK_CONFIG": u.config, "MASTER": "http://" + u.master, "KEY": u.apiKey, "PROXY": u.proxy})
	})
}

// silentHost registers a host that is never heard of again.
func (u *up) silentHost(t *testing.T, name string) {
	t.Helper()
	token, err := os.ReadFile(filepath.Join(u.dir, "secrets", "host-token"))
	check(t, err)
	check(t, roleapi.NewHostClient("http://"+u.master, strings.TrimSpace(string(token))).Register(t.Context(), roleapi.HostRegisterRequest{
		NodeID: name, HostIP: "127.0.0.1", GRPCPort: 1, InstanceType: "elsewhere",
	}))
}

// Every call of a host is in the log, the metrics and the trace, a refused one
// too, and a failure keeps its code.
func (u *up) testFaceIsWatched(t *testing.T) {
	conn, err := grpc.NewClient(u.cubelet, append(serve.DialOptions(), grpc.WithTransportCredentials(insecure.NewCredentials()))...)
	check(t, err)
	defer conn.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if _, err := hostpb.NewHostServiceClient(conn).ListSandboxes(ctx, &hostpb.ListSandboxesRequest{}); fault.Of(err) != fault.TokenRejected {
		t.Errorf("a call without a token: %v", err)
	}
	answer, err := http.Get("http://" + u.master + roleapi.PathMetrics)
	check(t, err)
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	check(t, err)
	for _, want := range []string{
		`paddock_grpc_request_seconds_count{code="token_rejected",face="cubelet",method="/paddock.host.v1.HostService/ListSandboxes"} 1`,
		`paddock_grpc_request_seconds_count{code="ok",face="cubelet",method="/paddock.host.v1.HostService/EnsureArtifact"} 1`,
	} {
		if !strings.Contains(string(text), want) {
			t.Errorf("not in the metrics: %s", want)
		}
	}
	found := false
	for line := range strings.Lines(u.log.String()) {
		found = found || strings.Contains(line, `"msg":"call"`) && strings.Contains(line, "EnsureArtifact") && strings.Contains(line, `"role":"cubelet"`) && strings.Contains(line, `"request_id":"`)
	}
	if !found {
		t.Error("no line of the log tells of the call that brought the artifact")
	}
}

func (u *up) testTracerIsLogged(t *testing.T) {
	otel.Handle(fmt.Errorf("the collector is away"))
	if !strings.Contains(u.log.String(), "the collector is away") {
		t.Error("it is not in the log")
	}
}

// silent takes connections and never answers.
type silent struct {
	net.Listener
	met chan struct{} // closed with the first connection
}

func newSilent(addr string) (*silent, error) {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, err
	}
	s := &silent{l, make(chan struct{})}
	go func() {
		for first := true; ; first = false {
			c, err := l.Accept()
			if err != nil {
				return
			}
			defer c.Close()
			if first {
				close(s.met)
			}
		}
	}()
	return s, nil
}
