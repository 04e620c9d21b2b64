package server

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"hash/crc32"
	"log/slog"
	"net"
	"net/http"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/singleflight"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/certs"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/datadir"
	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/platform/outbound"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/platform/telemetry"
	"github.com/paddock-dev/paddock/internal/tenant"
	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	"github.com/paddock-dev/paddock/internal/workspaces/cloud/signals"
	"github.com/paddock-dev/paddock/internal/workspaces/controlgrpc"
	"github.com/paddock-dev/paddock/internal/workspaces/controller/gateway"
	"github.com/paddock-dev/paddock/internal/workspaces/forge"
	"github.com/paddock-dev/paddock/internal/workspaces/objects"
	"github.com/paddock-dev/paddock/internal/workspaces/publish"
	"github.com/paddock-dev/paddock/internal/workspaces/workspacehttp"
)

// openCloud builds the cloud role, with the control contract on one listener
// and HTTP on the other.
func (p *process) openCloud(ctx context.Context, control, web net.Listener) error {
	p.cfg.Control.HTTPAddr = web.Addr().String() // the configured port may be 0
	c, log := p.cfg.Control, p.log.With("role", "cloud")
	mutual, err := p.controlTLS(log)
	if err != nil {
		return err
	}
	db, err := p.store(ctx)
	if err != nil {
		return err
	}
	hub := signals.New(signals.Options{DB: db, Poll: c.PollInterval, Redis: p.cfg.Redis, Log: log, Metrics: p.metrics})
	s := &cloud.Store{DB: db, Signals: hub, LeaseTTL: c.LeaseTime, Log: log, Operator: tenant.Operator(p.cfg.WorkspaceAPI.Tenant)}
	s.Vault = &cloud.Vault{Ring: p.encryptionKeys}
	mux := http.NewServeMux()
	if err := p.openObjects(s, mux, web); err != nil {
		return err
	}
	p.metrics.MustRegister(s.Metrics())
	guard := gateway.Options{AllowedAddresses: p.cfg.Controller.AllowedAddresses, CAFile: p.cfg.Controller.UpstreamCAFile, ModelTimeout: p.cfg.Controller.ModelTimeout}
	forgeTransport := func() (http.RoundTripper, error) { return gateway.UserTransport(guard) }
	contract := controlgrpc.New(controlgrpc.Options{
		Store: s, Hub: hub, TLS: mutual, Identity: c.ControllerIdentity, Log: log, Metrics: p.metrics, AppTokens: &forge.FetchTokens{NewTransport: forgeTransport},
	})

	mux.HandleFunc("GET /healthz", cloudHealth(db.Ping))
	mux.Handle("GET /metrics", telemetry.Handler(p.metrics))
	shutdown := make(chan struct{})
	api := workspacehttp.Options{Store: s, Auth: p.cfg.Auth, API: p.cfg.WorkspaceAPI, Log: log, Streams: workspacehttp.StreamOptions{Shutdown: shutdown}}
	// The cloud role makes trial calls itself, because no controller is active before the first agent is added.
	api.TestModel = func(ctx context.Context, m cloud.SessionModel) (workspacehttp.ModelTest, error) {
		t, err := gateway.TryModel(ctx, guard, controlgrpc.EncodeModel(m))
		return workspacehttp.ModelTest{
			InputTokens: t.InputTokens, OutputTokens: t.OutputTokens, EstimatedTokens: t.EstimatedTokens, ToolCalled: t.ToolCalled, Warning: t.Warning,
		}, err
	}
	publisher := &publish.Publisher{Store: s, Log: log, OpenTransport: func() (*outbound.Transport, error) { return gateway.UserTransport(guard) }}
	api.ForgeTransport = forgeTransport
	endStreams := serve.Func(func(ctx context.Context) error {
		<-ctx.Done()
		close(shutdown)
		return nil
	})
	if err := workspacehttp.Mount(ctx, mux, api); err != nil {
		return err
	}
	handler := p.readyIf("cloud", db.Reachable).Wrap(serve.NewMiddleware("cloud", log, p.metrics).Wrap(mux))

	p.parts = append(p.parts,
		serve.Named{Name: "cloud.signals", Service: hub},
		serve.Named{Name: "cloud", Service: s},
		serve.Named{Name: "cloud.keys", Service: s.KeyHolder()},
		serve.Named{Name: "cloud.objects", Service: serve.Func(s.RunCollector)},
		serve.Named{Name: "cloud.publisher", Service: publisher},
		serve.Named{Name: "cloud.servers", Service: drainThenStop(hub, endStreams, serve.GRPCOn(control, contract), serve.HTTPOn(web, log, handler))},
	)
	return nil
}

// drainThenStop runs servers as one service. At shutdown it drains the hub and then stops all
// servers at once, so that they share one deadline.
func drainThenStop(hub *signals.Hub, servers ...serve.Service) serve.Func {
	return func(ctx context.Context) error {
		serving, stop := context.WithCancel(context.WithoutCancel(ctx))
		g, ctx := errgroup.WithContext(ctx)
		for _, s := range servers {
			g.Go(func() error { return s.Run(serving) })
		}
		<-ctx.Done()
		hub.Drain()
		stop()
		return g.Wait()
	}
}

// cloudHealth serves the result of ping. The endpoint is unauthenticated, so concurrent callers
// share one ping and the response omits the cause.
func cloudHealth(ping func(context.Context) error) http.HandlerFunc {
	var shared singleflight.Group
	return func(w http.ResponseWriter, r *http.Request) {
		_, err, _ := shared.Do("", func() (any, error) {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), 5*time.Second)
			defer cancel()
			return nil, ping(ctx)
		})
		if err != nil {
			serve.WriteError(w, r, fault.New(fault.StoreUnavailable, "database"))
			return
		}
		serve.WriteJSON(w, http.StatusOK, map[string]string{"status": "ok"})
	}
}

// controlTLS loads the configured certificates. If there are none, it generates a set in the data
// directory and adds a service that renews it.
func (p *process) controlTLS(log *slog.Logger) (*tls.Config, error) {
	c := p.cfg.Control
	if c.CertificateFile != "" {
		return certs.Files{Cert: c.CertificateFile, Key: c.PrivateKeyFile, CA: c.ClientCAFile}.ServerTLS()
	}
	host, _, err := net.SplitHostPort(c.DialAddr())
	if err != nil {
		return nil, err
	}
	dir, o := cli.CertsDir(p.cfg), certs.Options{Hosts: []string{host}, Identity: c.ControllerIdentity}
	if err := dir.Ensure(o); err != nil {
		return nil, err
	}
	p.listening = append(p.listening, fmt.Sprintf("%-15s %s", "certificates", dir))
	p.parts = append(p.parts, serve.Named{Name: "cloud.certs", Service: serve.Func(func(ctx context.Context) error {
		for backoff.Sleep(ctx, time.Hour) == nil {
			if err := dir.Ensure(o); err != nil {
				log.WarnContext(ctx, "failed to renew certificates", logs.Err(err))
			}
		}
		return nil //nolint:nilerr // shutdown
	})})
	outside, err := dir.Server().ServerTLS()
	if err != nil || p.controlKeys == nil {
		return outside, err
	}
	return p.controlKeys.GRPCServerTLS(outside), nil // controllers of the cluster need no files
}

// openObjects gives s its store of Revisions and uploads: S3, or a directory whose grants mux
// serves on web.
func (p *process) openObjects(s *cloud.Store, mux *http.ServeMux, web net.Listener) error {
	c := p.cfg.Objects
	s.Files = cloud.Files{MaxUpload: int64(c.MaxUploadMiB) << 20, UploadGrace: c.UploadGrace}
	s.SetupCacheBytes = int64(c.SetupCacheMiB) << 20
	if p.cfg.ArtifactStore.Backend == "s3" {
		bucket, err := objects.NewS3(p.cfg.ArtifactStore.S3)
		if err != nil {
			return err
		}
		bucket.Exclusive = func(ctx context.Context, key string, do func(context.Context) error) error {
			// SQLite keeps a file for each name, so the keys share a few.
			locked, err := s.DB.WithLock(ctx, fmt.Sprintf("paddock_promote_%d", crc32.ChecksumIEEE([]byte(key))%16), time.Minute, do)
			if err == nil && !locked {
				err = fault.New(fault.StoreUnavailable, "another process is still storing an upload")
			}
			return err
		}
		s.Objects, s.Files.Store, s.Files.KeepPluginRuns = bucket, bucket, true
		return nil
	}
	key, err := (&datadir.Dir{Path: p.cfg.DataDir}).ObjectSigningKey()
	if err != nil {
		return err
	}
	dir, err := objects.OpenDir(objects.DirOptions{
		Path: c.Dir, URL: cmp.Or(c.URL, p.cfg.TLS.URL(web.Addr().String())), SigningKey: key, MaxBytes: int64(c.MaxRevisionMiB) << 20,
	})
	if err != nil {
		return err
	}
	s.Objects, s.Files.Store = dir, dir
	s.DeliverOnDemand = !c.DeliverAll && p.cfg.Controller.Lease != config.LeaseAlways
	mux.Handle("GET "+objects.GrantPath, dir)
	mux.Handle("PUT "+objects.GrantPath, dir)
	return nil
}
