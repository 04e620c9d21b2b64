package enroll_test

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/mtls"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/enroll"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/test/testkit"
)

const (
	apiKey        = "e2b_0123456789012345678901234567890123456789"
	hostToken     = "the-shared-host-token"
	standingToken = "the-standing-join-token"
)

var discardLog = slog.New(slog.DiscardHandler)

// cluster is two masters with real listeners, one CA and one database.
type cluster struct {
	db      *store.Store
	keyring *mtls.Keyring
	masters [2]string
	api     *client.Client // of the second master; hosts talk to the first
	pool    *hostconn.Pool
	ahead   atomic.Int64 // how far the clock of certificates is ahead, in nanoseconds
}

func (c *cluster) now() time.Time { return time.Now().Add(time.Duration(c.ahead.Load())) }

func newCluster(t *testing.T, dsn string) *cluster {
	t.Helper()
	c, cfg, dir := &cluster{}, config.Default(), t.TempDir()
	cfg.Auth = config.Auth{APIKey: apiKey, HostToken: hostToken}
	cfg.TLS.Enabled, cfg.TLS.JoinToken, cfg.Master.HostStaleAfter = true, standingToken, time.Hour
	must(t, mtls.EnsureCA(dir))
	var err error
	c.keyring, err = mtls.Open(mtls.Options{Config: cfg.TLS, Dir: dir, Now: c.now})
	must(t, err)
	c.db, err = store.Open(t.Context(), store.Options{DSN: dsn, AutoMigrate: true})
	must(t, err)
	t.Cleanup(func() { must(t, c.db.Close()) })
	for i := range c.masters {
		m, err := master.New(master.Deps{Config: cfg, TLS: c.keyring, Store: c.db, Log: discardLog, Metrics: prometheus.NewRegistry()})
		must(t, err)
		l := listen(t)
		run(t, serve.HTTPOn(c.keyring.Listener(l), discardLog, m.Handler()))
		c.masters[i] = "https://" + l.Addr().String()
	}
	trust, err := client.TrustCA(c.keyring.CAFile())
	must(t, err)
	c.api = client.New(c.masters[1], apiKey, client.WithHTTPClient(&http.Client{Transport: &http.Transport{TLSClientConfig: trust, DisableKeepAlives: true}}))
	c.pool = hostconn.NewPool(&masterdb.DB{Store: c.db}, hostToken, c.keyring)
	t.Cleanup(func() { must(t, c.pool.Close()) })
	return c
}

func listen(t *testing.T) net.Listener {
	t.Helper()
	l, err := serve.Listen(t.Context(), "", "127.0.0.1:0")
	must(t, err)
	return l
}

func run(t *testing.T, s serve.Service) {
	ended := make(chan error, 1)
	go func() { ended <- s.Run(t.Context()) }()
	t.Cleanup(func() {
		if err := <-ended; !errors.Is(err, grpc.ErrServerStopped) {
			must(t, err)
		}
	})
}

func (c *cluster) token(t *testing.T, r client.JoinTokenRequest) config.Secret {
	t.Helper()
	token, err := c.api.CreateJoinToken(t.Context(), r)
	must(t, err)
	return config.Secret(token.Token)
}

// machine is the ID and data directory of a prospective host.
type machine struct {
	c       *cluster
	id, dir string
}

func (c *cluster) machine(t *testing.T, id string) machine {
	return machine{c, id, filepath.Join(t.TempDir(), "data")}
}

// joined returns a registered host.
func (c *cluster) joined(t *testing.T, id string) machine {
	t.Helper()
	m := c.machine(t, id)
	must(t, m.join(t, c.token(t, client.JoinTokenRequest{})))
	must(t, m.client(t).Register(t.Context(), registration(id)))
	return m
}

func registration(id string) roleapi.HostRegisterRequest {
	return roleapi.HostRegisterRequest{NodeID: id, HostIP: "127.0.0.1", GRPCPort: 1, InstanceType: "cubebox"}
}

func (m machine) join(t *testing.T, token config.Secret) error {
	o := enroll.Options{Master: m.c.masters[0], Token: token, HostID: m.id, DataDir: m.dir}
	if token == standingToken {
		o.CAFile = m.c.keyring.CAFile()
	}
	_, err := enroll.Join(t.Context(), o)
	return err
}

func (m machine) file(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(config.TLSDir(m.dir), name))
	must(t, err)
	return string(text)
}

func (m machine) keyring(t *testing.T) *mtls.Keyring {
	t.Helper()
	k, err := mtls.Open(mtls.Options{Config: config.TLS{Enabled: true}, Dir: config.TLSDir(m.dir), HostID: m.id, Now: m.c.now})
	must(t, err)
	return k
}

// client also sends the shared token, like a host that once ran without TLS.
func (m machine) client(t *testing.T) *roleapi.HostClient {
	c := roleapi.NewHostClient(m.c.masters[0], hostToken).WithTLS(m.keyring(t).ClientTLS())
	t.Cleanup(c.HTTP.CloseIdleConnections)
	return c
}

func report(t *testing.T, c *roleapi.HostClient, id string) error {
	return c.Report(t.Context(), host.ID(id), roleapi.HostStatusRequest{Ready: true})
}

type cubelet struct {
	hostpb.UnimplementedHostServiceServer
}

func (cubelet) ListSandboxes(context.Context, *hostpb.ListSandboxesRequest) (*hostpb.ListSandboxesResponse, error) {
	return &hostpb.ListSandboxesResponse{}, nil
}

// serve starts the machine's gRPC server. The returned function calls it as the master, expecting host id.
func (m machine) serve(t *testing.T) func(id string) error { return m.serveOn(t, listen(t)) }

func (m machine) serveOn(t *testing.T, l net.Listener) func(id string) error {
	s := serve.NewGRPC("cubelet", discardLog, prometheus.NewRegistry(), m.keyring(t).HostServer(config.Auth{})...)
	hostpb.RegisterHostServiceServer(s, cubelet{})
	run(t, serve.GRPCOn(l, s))
	return func(id string) error {
		var f host.Record
		f.ID, f.IP, f.GRPCPort = host.ID(id), "127.0.0.1", l.Addr().(*net.TCPAddr).Port
		api, err := m.c.pool.Client(f)
		must(t, err)
		_, err = api.ListSandboxes(t.Context(), &hostpb.ListSandboxesRequest{})
		return hostconn.Error(t.Context(), err, f.ID)
	}
}

var must = testkit.Must

func want(t *testing.T, what string, err error, code *fault.Code) {
	t.Helper()
	if !errors.Is(err, code) {
		t.Errorf("%s: got %v, want %s", what, err, code.Name)
	}
}
