package cubelet_test

import (
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/hostgrpc"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/leftovers"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/networktest"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime/runtimetest"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/test/tier"
)

// childDirEnv makes the test binary run a cubelet on the given data directory, for a test to kill.
const childDirEnv = "PADDOCK_TEST_CUBELET_DIR"

// childWarmEnv makes that cubelet keep one warm sandbox, and create a file when it is ready.
const childWarmEnv = "PADDOCK_TEST_CUBELET_WARM"

// childSubnetEnv is that cubelet's sandbox subnet.
const childSubnetEnv = "PADDOCK_TEST_CUBELET_SUBNET"

// Tests run in parallel, each with its own data directory and subnet. A test that
// calls fail.Arm must not: failpoints are global to the process.
func TestMain(m *testing.M) {
	if dir := os.Getenv(childDirEnv); dir != "" {
		if err := child(dir); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	// Tests wait for about half of their time. -parallel overrides this.
	if err := flag.Set("test.parallel", "4"); err != nil {
		panic(err)
	}
	m.Run()
	_ = os.Remove(template.file) // there may be none
}

func child(dir string) error {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	cfg := settings(dir, os.Getenv(childSubnetEnv))
	warm := os.Getenv(childWarmEnv) != ""
	if warm {
		cfg.Cubelet.Warm.MaxPerTemplate = 1
	}
	c, err := cubelet.Open(context.Background(), deps(cfg))
	if err != nil {
		return err
	}
	if warm {
		go signalWarm(c, c.Warm, filepath.Join(dir, "cubelet", "waits")) // until the kill
		go signalWarm(c, c.Standbys, filepath.Join(dir, "cubelet", "stands-by"))
	}
	go func() { _ = c.Run(context.Background()) }() // until the kill
	s := grpc.NewServer()
	hostpb.RegisterHostServiceServer(s, hostgrpc.NewServer(c))
	fmt.Println("listening", l.Addr())
	return s.Serve(l)
}

// signalWarm creates a file once ready counts a member of the warm pool.
func signalWarm(c *cubelet.Cubelet, ready func() int, path string) {
	for ready() == 0 {
		c.SkipWarmBackoff()
		<-time.After(10 * time.Millisecond)
	}
	_ = os.WriteFile(path, nil, 0o600) // on failure the test times out
}

// containerDrivers start fast enough for any test to use them.
var containerDrivers = []string{"runsc", "oci"}

func settings(dir, subnet string) config.Config {
	c := config.Default()
	c.DataDir = dir
	c.Master.Addr = "http://127.0.0.1:1" // nothing listens here
	c.Cubelet.NodeID = "host-under-test"
	c.Cubelet.Runsc = os.Getenv("PADDOCK_RUNSC")
	c.Cubelet.Drivers = containerDrivers
	c.Cubelet.Subnet = subnet
	c.Cubelet.StartTimeout = runtimetest.StepTimeout
	c.Cubelet.NetworkPool = 2
	c.Cubelet.CPUOvercommit = 16
	c.Cubelet.Warm.MaxPerTemplate = 0 // see warm_test.go
	return c
}

func deps(c config.Config) cubelet.Deps {
	return cubelet.Deps{Config: c, Log: slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError})), Metrics: prometheus.NewRegistry(), Version: "test", GRPCPort: 1}
}

// template is the image that all tests share. It is built once.
var template struct {
	once  sync.Once
	bytes []byte
	sum   string
	file  string // see templateFile
}

func makeTemplate(t *testing.T) {
	t.Helper()
	template.once.Do(func() {
		dir := t.TempDir()
		guest := runtimetest.Build(t, "cmd/paddock-guest")
		b, err := os.ReadFile(runtimetest.Image(t, dir, map[string]string{"/.paddock/guest": guest}))
		check(t, err)
		template.bytes, template.sum = b, sumOf(b)
	})
	if len(template.bytes) == 0 {
		t.Fatal("the image was not built")
	}
}

func sumOf(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}

func check(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

const (
	artifactID    = "rfs-0123456789abcdef01234567"
	artifactToken = "the token of the artifact"
)

// fixture is a data directory and its cubelet.
type fixture struct {
	flat    *atomic.Bool // see withFlatImages
	t       *testing.T
	cfg     config.Config
	host    hostpb.HostServiceClient
	cube    *cubelet.Cubelet
	source  *httptest.Server
	stop    func()
	stopErr error  // what stop expects
	address string // of the cubelet
}

// fixtureCount numbers the fixtures of this process. The first has the subnet 10.230.0.0/22.
var fixtureCount atomic.Int32

// newFixture creates a data directory, and checks for leaked resources when the test ends.
func newFixture(t *testing.T) *fixture {
	t.Helper()
	tier.Integration(t)
	n := fixtureCount.Add(1) - 1
	subnet := fmt.Sprintf("10.%d.%d.0/22", 230+n/64%16, n%64*4)
	f := &fixture{t: t, cfg: settings(networktest.TempDir(t, "."), subnet), stop: func() {}}
	f.cfg.Cubelet.Runsc = runtimetest.Runsc(t)
	f.cfg.Cubelet.OnStop = "kill"
	makeTemplate(t)
	f.source = httptest.NewServer(http.HandlerFunc(f.serveImage))
	t.Cleanup(func() {
		f.stop()
		f.source.Close()
		f.mustBeClean()
	})
	return f
}

func (f *fixture) serveImage(rw http.ResponseWriter, r *http.Request) {
	if r.Header.Get(roleapi.HeaderArtifactToken) != artifactToken {
		rw.WriteHeader(http.StatusUnauthorized)
		return
	}
	file, err := templateFile()
	if err != nil {
		http.Error(rw, err.Error(), http.StatusInternalServerError)
		return
	}
	http.ServeFile(rw, r, file)
}

// templateFile returns a file with the template's bytes, which TestMain removes. The kernel sends
// a file without the race detector seeing each byte.
var templateFile = sync.OnceValues(func() (string, error) {
	f, err := os.CreateTemp("/tmp", "paddock-template-") // beside the data directories
	if err != nil {
		return "", err
	}
	template.file = f.Name()
	_, err = f.Write(template.bytes)
	return f.Name(), errors.Join(err, f.Close())
})

// open starts the cubelet in this process.
func (f *fixture) open() *fixture {
	f.t.Helper()
	c, err := cubelet.Open(f.t.Context(), deps(f.cfg))
	check(f.t, err)
	f.cube = c
	if f.flat != nil {
		c.SaveFlatWhile(f.flat)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(f.t, err)
	s := grpc.NewServer()
	hostpb.RegisterHostServiceServer(s, hostgrpc.NewServer(c))
	go func() { _ = s.Serve(l) }() // until Stop
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- c.Run(ctx) }()
	conn := f.dial(l.Addr().String())
	f.stop = sync.OnceFunc(func() {
		check(f.t, conn.Close())
		s.Stop()
		cancel()
		if err := <-done; !errors.Is(err, f.stopErr) {
			f.t.Errorf("stop: %v, want %v", err, f.stopErr)
		}
	})
	return f
}

func (f *fixture) dial(address string) *grpc.ClientConn {
	f.t.Helper()
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	check(f.t, err)
	f.host, f.address = hostpb.NewHostServiceClient(conn), address
	return conn
}

// openChild starts the cubelet in a child process with the given failpoints armed. kill sends it SIGKILL.
func (f *fixture) openChild(failpoints string, environ ...string) (kill func(), died <-chan error) {
	f.t.Helper()
	self, err := os.Executable()
	check(f.t, err)
	c := exec.Command(self)
	c.Env = append(os.Environ(), childDirEnv+"="+f.cfg.DataDir, childSubnetEnv+"="+f.cfg.Cubelet.Subnet, "PADDOCK_RUNSC="+f.cfg.Cubelet.Runsc, "PADDOCK_FAILPOINTS="+failpoints)
	c.Env = append(c.Env, environ...)
	c.Stderr = os.Stderr
	out, err := c.StdoutPipe()
	check(f.t, err)
	check(f.t, c.Start())
	lines := bufio.NewScanner(out)
	address := ""
	for lines.Scan() {
		if rest, ok := strings.CutPrefix(lines.Text(), "listening "); ok {
			address = rest
			break
		}
	}
	ended := make(chan error, 1)
	go func() {
		_, _ = io.Copy(io.Discard, out)
		ended <- c.Wait()
	}()
	if address == "" {
		f.t.Fatalf("the child did not start: %v", <-ended)
	}
	conn := f.dial(address)
	kill = sync.OnceFunc(func() {
		_ = c.Process.Kill() // it may have crashed already
		_ = conn.Close()
	})
	f.t.Cleanup(kill)
	return kill, ended
}

func (f *fixture) mustBeClean() {
	f.t.Helper()
	f.awaitNoLeftovers(true)
}

// mustBeEmpty checks that a running cubelet holds no sandbox resources.
func (f *fixture) mustBeEmpty() {
	f.t.Helper()
	f.awaitNoLeftovers(false)
}

func (f *fixture) awaitNoLeftovers(includeHost bool) {
	f.t.Helper()
	for deadline := time.Now().Add(runtimetest.StepTimeout); ; <-time.After(50 * time.Millisecond) {
		list, hostResources, err := leftovers.Find(f.cfg.DataDir)
		check(f.t, err)
		if includeHost {
			list = append(list, hostResources...)
		}
		if len(list) == 0 {
			return
		}
		if time.Now().After(deadline) {
			f.t.Errorf("left behind:\n%s", strings.Join(list, "\n"))
			return
		}
	}
}

func (f *fixture) ctx() context.Context {
	ctx, cancel := context.WithTimeout(f.t.Context(), runtimetest.StepTimeout)
	f.t.Cleanup(cancel)
	return ctx
}

// withImage installs the image as an earlier download would have, because a download takes longer than many
// tests. All hosts share the file, so a test that modifies it must call download instead.
func (f *fixture) withImage() *fixture {
	f.t.Helper()
	file, err := templateFile()
	check(f.t, err)
	if os.Link(file, f.path("images", artifactID+".ext4")) == nil { // fails if the test mounted its own disk
		metadata := fmt.Appendf(nil, `{"sha256":%q,"size_bytes":%d}`, template.sum, len(template.bytes))
		check(f.t, os.WriteFile(f.path("images", artifactID+".json"), metadata, 0o600))
	}
	return f.download()
}

// download makes the host fetch the image, unless it has it.
func (f *fixture) download() *fixture {
	f.t.Helper()
	_, err := f.host.EnsureArtifact(f.ctx(), f.artifactRequest())
	check(f.t, err)
	return f
}

func (f *fixture) artifactRequest() *hostpb.EnsureArtifactRequest {
	return &hostpb.EnsureArtifactRequest{ArtifactId: artifactID, Url: f.source.URL + "/image", Token: artifactToken, Sha256: template.sum, SizeBytes: int64(len(template.bytes))}
}

// request returns a request for a small sandbox with a new ID.
func request() *hostpb.CreateSandboxRequest {
	return &hostpb.CreateSandboxRequest{
		SandboxId: id.New("i"), TemplateId: "tpl-0123456789abcdef01234567", ArtifactId: artifactID, WritableBytes: 32 << 20,
		Resources: &hostpb.Resources{MilliCpu: 1000, MemBytes: 256 << 20, DiskBytes: 32 << 20, Slots: 1},
		Envs:      map[string]string{"FROM": "create", "PATH": "/bin"},
	}
}

// throwaway is a request for a sandbox that a crash ends.
func throwaway() *hostpb.CreateSandboxRequest {
	r := request()
	r.Throwaway = true
	return r
}

func (f *fixture) create(r *hostpb.CreateSandboxRequest) *hostpb.Sandbox {
	f.t.Helper()
	resp, err := f.host.CreateSandbox(f.ctx(), r)
	if err != nil {
		f.t.Fatal(serve.FromGRPC(err))
	}
	return resp.GetSandbox()
}

func (f *fixture) delete(id string) {
	f.t.Helper()
	_, err := f.host.DeleteSandbox(f.ctx(), &hostpb.DeleteSandboxRequest{SandboxId: id, Reason: "request"})
	check(f.t, err)
}

func (f *fixture) get(id string) (*hostpb.Sandbox, error) {
	resp, err := f.host.GetSandbox(f.ctx(), &hostpb.GetSandboxRequest{SandboxId: id})
	return resp.GetSandbox(), serve.FromGRPC(err)
}

// result is the outcome of a command in a sandbox.
type result struct {
	code     int
	signal   string
	reason   string
	out, err string
}

func (f *fixture) exec(id string, args ...string) result {
	f.t.Helper()
	r, err := f.run(&hostpb.ExecStart{SandboxId: id, Command: args}, nil)
	check(f.t, err)
	return r
}

// run runs one command; input, when not nil, is its standard input.
func (f *fixture) run(start *hostpb.ExecStart, input []byte) (r result, err error) {
	start.Stdin = input != nil
	stream, err := f.host.Exec(f.ctx())
	if err != nil {
		return r, serve.FromGRPC(err)
	}
	messages := []*hostpb.ExecRequest{{Message: &hostpb.ExecRequest_Start{Start: start}}}
	if input != nil {
		messages = append(messages, &hostpb.ExecRequest{Message: &hostpb.ExecRequest_Stdin{Stdin: input}}, &hostpb.ExecRequest{Message: &hostpb.ExecRequest_CloseStdin{CloseStdin: true}})
	}
	for _, m := range messages {
		if err := stream.Send(m); err != nil {
			break // Recv returns the cause
		}
	}
	for {
		m, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return r, nil
		}
		if err != nil {
			return r, serve.FromGRPC(err)
		}
		switch m := m.GetMessage().(type) {
		case *hostpb.ExecResponse_Stdout:
			r.out += string(m.Stdout)
		case *hostpb.ExecResponse_Stderr:
			r.err += string(m.Stderr)
		case *hostpb.ExecResponse_Exited:
			r.code, r.signal, r.reason = int(m.Exited.GetExitCode()), m.Exited.GetSignal(), m.Exited.GetError()
		}
	}
}

func (f *fixture) write(id, path string, data []byte) error {
	stream, err := f.host.WriteFile(f.ctx())
	if err != nil {
		return serve.FromGRPC(err)
	}
	_ = stream.Send(&hostpb.WriteFileRequest{Message: &hostpb.WriteFileRequest_Target{Target: &hostpb.WriteFileTarget{SandboxId: id, Path: path}}})
	for len(data) > 0 {
		n := min(len(data), 64<<10)
		if stream.Send(&hostpb.WriteFileRequest{Message: &hostpb.WriteFileRequest_Data{Data: data[:n]}}) != nil {
			break // CloseAndRecv returns the cause
		}
		data = data[n:]
	}
	_, err = stream.CloseAndRecv()
	return serve.FromGRPC(err)
}

func (f *fixture) read(id, path string) ([]byte, error) {
	stream, err := f.host.ReadFile(f.ctx(), &hostpb.ReadFileRequest{SandboxId: id, Path: path})
	if err != nil {
		return nil, serve.FromGRPC(err)
	}
	var b []byte
	for {
		m, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return b, nil
		}
		if err != nil {
			return nil, serve.FromGRPC(err)
		}
		b = append(b, m.GetData()...)
	}
}

func (f *fixture) path(parts ...string) string {
	return filepath.Join(append([]string{f.cfg.DataDir, "cubelet"}, parts...)...)
}

func fromGRPC(err error) error { return serve.FromGRPC(err) }

// withFlatImages makes the host save memory as an older runsc does, until f.flat is cleared.
func (f *fixture) withFlatImages() *fixture {
	f.flat = new(atomic.Bool)
	f.flat.Store(true)
	return f
}
