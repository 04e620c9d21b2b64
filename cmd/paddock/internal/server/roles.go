// Package server implements `paddock up` and the commands that run a single role. It
// wires the roles to their listeners and to the database.
package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/frontends/cubecli"
	"github.com/paddock-dev/paddock/internal/keyring"
	"github.com/paddock-dev/paddock/internal/master"
	"github.com/paddock-dev/paddock/internal/master/recovery"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/datadir"
	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/platform/mtls"
	"github.com/paddock-dev/paddock/internal/platform/redisconn"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/platform/telemetry"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/child"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/hostgrpc"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runsc"
	"github.com/paddock-dev/paddock/internal/sandboxes/enroll"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/proxy"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/templates/progress"
	"github.com/paddock-dev/paddock/internal/templates/templatecenter"
)

// allRoles is in start order: each role may use the ones before it.
var allRoles = []string{"master", "templatecenter", "cubelet", "proxy", "e2b", "cloud", "controller"}

// UpCommand returns `paddock up`.
func UpCommand(a *cli.App) *cobra.Command {
	var container bool
	cmd := &cobra.Command{
		Use: "up", Short: "Run all roles in one process", Args: cli.Args(0, 0),
		Long: `Run the master, template center, cubelet, proxy, e2b, cloud and controller roles in one process. They
still communicate over HTTP and gRPC. Sandboxes keep running when the process stops, and the next
start adopts them; cubelet.on_stop can pause or delete them instead. The controller takes the lease
after the first ` + "`paddock agent add`" + `, unless controller.lease says otherwise.

--container is for the main process of a Docker container (docs/guides/container.md). It checks the
container's privileges and volume, opens the master, the proxy and the E2B API on all of the container's
interfaces, pauses sandboxes at a stop, keeps the host's ID, and provides the template base.`,
		Example: `  paddock up
  paddock up --data-dir /srv/paddock --config paddock.yaml`,
		RunE: func(c *cobra.Command, _ []string) error { return runRoles(c.Context(), a, "up", allRoles, container) },
	}
	cmd.Flags().BoolVar(&container, "container", false, "run as the main process of a Docker container")
	return cmd
}

// RoleCommands returns a command for each role.
func RoleCommands(a *cli.App) []*cobra.Command {
	var list []*cobra.Command
	for role, short := range map[string]string{
		"master":         "Run the master, the control plane for templates and sandboxes",
		"templatecenter": "Run the template center, which builds templates",
		"cubelet":        "Run the cubelet, which manages this host's sandboxes",
		"proxy":          "Run the proxy, which routes requests to sandbox ports",
		"e2b":            "Run the E2B API, through which E2B's SDKs manage sandboxes",
		"cloud":          "Run the server of the control contract and the Workspace API",
		"controller":     "Run the controller, which runs Workspaces and agents in sandboxes",
	} {
		list = append(list, &cobra.Command{
			Use: role, Short: short, Args: cli.Args(0, 0),
			Example: "  paddock " + role + " --config /etc/paddock/paddock.yaml",
			RunE:    func(c *cobra.Command, _ []string) error { return runRoles(c.Context(), a, role, []string{role}, false) },
		})
	}
	return list
}

// process holds the state that the roles of one process share.
type process struct {
	version   string
	cfg       config.Config
	log       *slog.Logger
	metrics   *prometheus.Registry
	db        *store.Store
	makeRoom  func()           // see store.Options
	progress  *progress.Memory // build progress cache; nil if Redis holds it or each role has its own
	parts     []serve.Named
	listening []string
	announced chan struct{} // closed after the banner of `up`

	ready map[string]*serve.Readiness // by role; see readiness

	console serve.Service // nil if the process serves no console

	e2b                http.Handler // see e2bHandler
	e2bAddr, proxyAddr string       // empty if the process does not run that role

	// Both are nil without TLS, and each if the process runs no role of its kind.
	controlKeys, hostKeys *mtls.Keyring

	encryptionKeys *keyring.Ring // nil without a master or cloud role

	configFile    string           // empty if there is none
	container     bool             // started with --container
	keyConfigured bool             // the API key comes from the configuration, not from the data directory
	cubelet       *cubelet.Cubelet // nil if the process does not run that role
}

func runRoles(ctx context.Context, a *cli.App, name string, roles []string, container bool) (err error) {
	if os.Getpid() == 1 && slices.Contains(roles, "cubelet") && ctx.Err() == nil {
		status, err := child.RunUnderInit()
		if err == nil && status != 0 {
			return cli.ExitStatus(status)
		}
		return err
	}
	if err := fail.Check(); err != nil {
		return err
	}
	notifySocket := takeNotifySocket()
	load := (*cli.App).Load
	if container {
		load = loadForContainer
	}
	loaded, err := load(a)
	if err != nil {
		return err
	}
	cfg := loaded.Config
	if err := cfg.CheckPlaintext(roles); err != nil {
		return err
	}
	defer func() { err = orDiskFull(err) }()
	dir, err := datadir.Open(cfg.DataDir)
	if err != nil {
		return err
	}
	for _, role := range roles {
		if role == "controller" { // it stores nothing, and a standby may share the directory's secrets
			continue
		}
		release, err := dir.Lock(role)
		if err != nil {
			return err
		}
		defer func() { _ = release() }() // process exit also releases the lock
	}
	if cfg.Auth, err = dir.Secrets(cfg.Auth); err != nil {
		return err
	}
	p := &process{version: a.Version, cfg: cfg, configFile: loaded.File, container: container, keyConfigured: loaded.Config.Auth.APIKey != "", log: logs.New(a.Stderr, cfg.Log.Level, cfg.Log.Format), metrics: telemetry.NewRegistry()}
	if slices.Contains(roles, "cloud") || slices.Contains(roles, "master") {
		if p.encryptionKeys, err = keyring.Open(cfg.WorkspaceAPI, dir); err != nil {
			return err
		}
		if p.encryptionKeys.Generated() {
			loaded.Notices = append(loaded.Notices, dir.EncryptionKeyNotices()...)
		}
	}
	for _, n := range loaded.Notices {
		p.log.WarnContext(ctx, "configuration", slog.String("notice", n))
	}
	if armed := fail.Armed(); len(armed) > 0 {
		p.log.WarnContext(ctx, "failpoints are armed: this process will fail on purpose", slog.Any("places", armed))
	}
	telemetry.LogErrors(p.log)
	redisconn.LogTo(p.log)
	flush, err := telemetry.Setup(ctx, cfg.Telemetry, "paddock-"+name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stopWithTimeout(flush)) }()
	if slices.Equal(roles, []string{"cubelet"}) {
		if p.cfg.Cubelet.NodeID, err = enroll.ChooseID(ctx, cfg, p.log); err != nil {
			return ignore.Error(err, context.Canceled)
		}
	}
	p.shareDisk(ctx, dir, roles)
	if err := p.open(ctx, roles); err != nil {
		return err
	}
	if p.db != nil {
		defer func() { err = errors.Join(err, p.db.Close()) }()
	}
	p.reportVersion(name)
	if name == "up" {
		p.parts = append(p.parts, serve.Named{Name: "banner", Service: printBannerWhenReady(a, dir, p)})
	} else if err := printBanner(a, dir, p, name); err != nil {
		return err
	}
	if notifySocket != "" {
		p.parts = append(p.parts, serve.Named{Name: "systemd", Service: p.notifySystemd(notifySocket, name == "up")})
	}
	err = serve.Group(ctx, p.log, p.parts...)
	if p.cubelet != nil {
		reportStop(ctx, a, p)
	}
	return err
}

func stopWithTimeout(stop func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	return stop(ctx)
}

// endpoint is an address that a role listens on, with its configuration key.
type endpoint struct{ role, name, key, address string }

func endpoints(c config.Config) []endpoint {
	list := []endpoint{
		{"master", "master", "master.listen", c.Master.Listen},
		{"templatecenter", "templatecenter", "templatecenter.listen", c.TemplateCenter.Listen},
		{"cubelet", "cubelet", "cubelet.listen", c.Cubelet.Listen},
		{"proxy", "proxy", "proxy.listen", c.Proxy.Listen},
		{"cloud", "cloud", "control.http_addr", c.Control.HTTPAddr},
		{"cloud", "control", "control.grpc_addr", c.Control.GRPCAddr},
	}
	if c.CubeMaster.Listen != "" {
		list = append(list, endpoint{"master", "cubemaster", "cubemaster.listen", c.CubeMaster.Listen})
	}
	return list
}

// open binds every address before it builds the roles, so that a port conflict is reported before
// anything is created.
func (p *process) open(ctx context.Context, roles []string) error {
	listeners := map[string]net.Listener{}
	for _, e := range endpoints(p.cfg) {
		if !slices.Contains(roles, e.role) {
			continue
		}
		l, err := serve.Listen(ctx, e.key, e.address)
		if err != nil {
			return err
		}
		listeners[e.name] = l
		p.listening = append(p.listening, fmt.Sprintf("%-15s %s", e.name, l.Addr()))
	}
	if slices.Contains(roles, "e2b") { // after the others, one of which may be configured with its default port
		l, err := p.listenE2B(ctx, len(roles) == 1)
		if err != nil {
			return err
		}
		listeners["e2b"] = l
	}
	if err := p.openTLS(roles); err != nil {
		return err
	}
	if l := listeners["proxy"]; l != nil {
		p.proxyAddr = l.Addr().String()
	}
	// Replace the previous run's addresses before the roles start, which can take long. printBanner
	// tries again, when a full disk may have room, and reports a failure.
	_ = p.saveE2BAddresses(p.cfg.DataDir)
	for _, name := range []string{"master", "templatecenter", "e2b", "cloud"} {
		if l := listeners[name]; l != nil {
			listeners[name] = p.controlKeys.Listener(l)
		}
	}
	if len(roles) == 1 {
		if err := p.openMetrics(ctx, roles[0]); err != nil {
			return err
		}
	}
	if len(roles) > 1 && !p.cfg.Redis.Enabled() {
		p.progress = &progress.Memory{}
	}
	for _, role := range roles {
		var err error
		switch role {
		case "master":
			err = p.openMaster(ctx, listeners)
			p.openCubeMaster(ctx, listeners["cubemaster"])
		case "templatecenter":
			err = p.openCenter(ctx, listeners[role])
		case "cubelet":
			err = p.openCubelet(ctx, listeners[role])
		case "proxy":
			err = p.openProxy(listeners[role])
		case "e2b":
			err = p.openE2B(listeners[role])
		case "cloud":
			err = p.openCloud(ctx, listeners["control"], listeners[role])
		case "controller":
			err = p.openController(ctx, len(roles) == 1)
		}
		if err != nil {
			return err
		}
	}
	if p.console != nil { // it stops before the roles, because its streams would delay them
		p.parts = append(p.parts, serve.Named{Name: "console", Service: p.console})
	}
	p.parts = append(p.parts, serve.Named{Name: "readiness", Service: serve.Func(p.drainOnStop)}) // stops while all else still serves
	return nil
}

func (p *process) store(ctx context.Context) (_ *store.Store, err error) {
	if p.db == nil {
		if err := redisconn.Check(p.cfg.Redis); err != nil { // the roles that use Redis are those that use the database
			return nil, err
		}
		o := store.OptionsOf(p.cfg.Database, p.log)
		o.FreeSpace, o.Replica = p.makeRoom, true
		o.BeforeMigrations = recovery.CheckRunningRoles
		p.db, err = store.Open(ctx, o)
	}
	return p.db, err
}

func (p *process) openMaster(ctx context.Context, listeners map[string]net.Listener) error {
	db, err := p.store(ctx)
	if err != nil {
		return err
	}
	if listeners["cubelet"] != nil {
		if err := p.finalizeIfAlone(ctx, db); err != nil {
			return err
		}
	}
	if p.cfg.Auth.GuestsOpen() {
		p.log.WarnContext(ctx, "auth.open_guests is on: anyone who reaches the proxy and knows a sandbox's id is root in it. "+
			"To turn it off, set auth.open_guests: false or PADDOCK_OPEN_GUESTS=false")
	}
	ready := p.readyIf("master", db.Reachable)
	d := master.Deps{Config: p.cfg, Version: p.version, Readiness: ready, Keys: p.encryptionKeys, TLS: p.controlKeys, Store: db, Log: p.log.With("role", "master"), Metrics: p.metrics}
	d.RunscVersion = func() string { return runsc.Describe(p.cfg.Cubelet.Runsc).Version }
	if p.progress != nil {
		d.Progress = p.progress
	}
	m, err := master.New(d)
	if err != nil {
		return err
	}
	if err := m.Prepare(ctx); err != nil {
		return err
	}
	if p.cfg.Master.SchedulerConfig != "" {
		p.parts = append(p.parts, serve.Named{Name: "master.reload", Service: serve.Func(func(ctx context.Context) error {
			reloadOnHangup(ctx, m)
			return nil
		})})
	}
	handler, err := p.openConsole(m.Handler(), listeners)
	if err != nil {
		return err
	}
	front := p.forwardCloud(handler, listeners["cloud"])
	public := serve.Balancers(p.cfg.TrustedNetworks()).WithClientAddress(serve.KeepAlive(ready, ready.Wrap(front)))
	p.parts = append(p.parts, serve.Named{Name: "master", Service: m}, serve.Named{Name: "master.http", Service: serve.HTTPOn(listeners["master"], p.log, public)},
		serve.Named{Name: "master.forward", Service: front})
	return nil
}

// reloadOnHangup reloads the master's scheduler rules on each SIGHUP.
func reloadOnHangup(ctx context.Context, m *master.Master) {
	hangup := make(chan os.Signal, 1)
	signal.Notify(hangup, syscall.SIGHUP)
	defer signal.Stop(hangup)
	for {
		select {
		case <-ctx.Done():
			return
		case <-hangup:
			m.ReloadRules()
		}
	}
}

func (p *process) openCenter(ctx context.Context, l net.Listener) error {
	db, err := p.store(ctx)
	if err != nil {
		return err
	}
	d := templatecenter.Deps{Config: p.cfg, TLS: p.controlKeys, Store: db, Log: p.log.With("role", "templatecenter"), Metrics: p.metrics}
	if p.progress != nil {
		d.Progress = p.progress
	}
	c, err := templatecenter.Open(d)
	if err != nil {
		return err
	}
	handler := p.readyIf("templatecenter", c.Ready).Wrap(c.Handler())
	p.parts = append(p.parts, serve.Named{Name: "templatecenter", Service: c}, serve.Named{Name: "templatecenter.http", Service: serve.HTTPOn(l, p.log, handler)})
	return nil
}

func (p *process) openCubelet(ctx context.Context, l net.Listener) error {
	port := l.Addr().(*net.TCPAddr).Port // serve.Listen uses TCP
	if err := checkRunsc(p.cfg.Cubelet); err != nil {
		return err
	}
	refused, err := p.openRenewer()
	if err != nil {
		return err
	}
	c, err := cubelet.Open(ctx, cubelet.Deps{
		Config: p.cfg, TLS: p.hostKeys, NotifyRejected: refused, Log: p.log.With("role", "cubelet"), Metrics: p.metrics, Version: p.version, GRPCPort: port,
	})
	if err != nil {
		return err
	}
	p.cubelet = c
	p.readyIf("cubelet", p.hostHasReported)
	s := serve.NewGRPC("cubelet", p.log.With("role", "cubelet"), p.metrics, p.hostKeys.HostServer(p.cfg.Auth)...)
	api := hostgrpc.NewServer(c)
	hostpb.RegisterHostServiceServer(s, api)
	p.parts = append(p.parts, serve.Named{Name: "cubelet", Service: c, StopTimeout: cubelet.StopTime}, serve.Named{Name: "cubelet.grpc", Service: serve.GRPCOn(l, s)})
	p.parts = append(p.parts, serve.Named{Name: "cubelet.commands", Service: serve.Func(api.HandOff)})
	return nil
}

func (p *process) openProxy(l net.Listener) (err error) {
	log := p.log.With("role", "proxy")
	var api http.Handler // served at api.DOMAIN
	if p.cfg.E2B.OnProxy {
		if api, err = p.e2bHandler(); err != nil {
			return err
		}
	}
	master := roleapi.NewHostClient(p.cfg.Master.Addr, p.cfg.Auth.HostToken.Reveal()).WithTLS(p.controlKeys.ClientTLS())
	x := proxy.New(proxy.Deps{Config: p.cfg, TLS: p.controlKeys, Log: log, API: api, Metrics: p.metrics, Source: master})
	if p.cfg.Proxy.TLSCert == "" {
		l = p.controlKeys.Listener(l, "h2")
	}
	server := serve.HTTPOn(l, log, p.readiness("proxy").WrapIf(x.IsHealthCheck, x)).WithHTTP2()
	if c := p.cfg.Proxy; c.TLSCert != "" {
		if err := server.WithTLS(c.TLSCert, c.TLSKey); err != nil {
			return fault.Wrap(fault.BadConfig, err, "proxy.tls_cert and proxy.tls_key")
		}
	}
	p.parts = append(p.parts, serve.Named{Name: "proxy", Service: x}, serve.Named{Name: "proxy.http", Service: server})
	return nil
}

// openCubeMaster serves cubemastercli on l, which is nil unless cubemaster.listen is set.
func (p *process) openCubeMaster(ctx context.Context, l net.Listener) {
	if l == nil {
		return
	}
	log := p.log.With("role", "cubemaster")
	key := cmp.Or(p.cfg.CubeMaster.APIKey, p.cfg.Auth.APIKey)
	h := cubecli.New(cubecli.Deps{TLS: p.controlKeys, MasterURL: p.cfg.Master.Addr, APIKey: key.Reveal(), Log: log, Metrics: p.metrics})
	p.parts = append(p.parts, serve.Named{Name: "cubemaster.http", Service: serve.HTTPOn(l, log, h)})
	log.WarnContext(ctx, "cubemaster.listen is set: every user and process on this machine can manage sandboxes, templates and hosts without a key",
		slog.String("address", l.Addr().String()))
}
