package server

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"time"

	"google.golang.org/grpc"
	grpcbackoff "google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/control/controlclient"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/certs"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/platform/mtls"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/platform/telemetry"
	"github.com/paddock-dev/paddock/internal/workspaces/controller"
)

// openController builds the controller role. In `paddock up` it has no listener of its own, and by
// default it leaves the lease to outside controllers until an agent has been added.
func (p *process) openController(ctx context.Context, standalone bool) error {
	c, log, address := p.cfg.Controller, p.log.With("role", "controller"), p.cfg.Control.GRPCAddr
	switch {
	case standalone:
		if address = c.Listen; c.Lease == config.LeaseAuto {
			c.Lease = config.LeaseAlways
		}
	case c.Lease == config.LeaseNever:
		return nil
	case c.Lease == config.LeaseAuto && c.CertificateFile == "" && p.cfg.Control.CertificateFile != "":
		log.InfoContext(ctx, "the built-in controller is off, because the control API uses your own certificates and controller.certificate_file is not set")
		return nil
	}
	conn, err := p.dialCloud(cmp.Or(c.Name, controllerName(address)))
	if err != nil {
		return err
	}
	role, err := controller.New(controller.Deps{
		Config: c, LeaseTime: p.cfg.Control.LeaseTime, Cloud: conn, Log: log, Metrics: p.metrics,
		Master: client.New(p.cfg.Master.Addr, p.cfg.Auth.APIKey.Reveal(), client.WithInsecureHTTP(), client.WithTLSConfig(p.controlKeys.ClientTLS())), ClusterCAFile: p.controlKeys.CAFile(),
	})
	if err != nil {
		return err
	}
	if standalone {
		if err := p.openControllerHealth(ctx, role); err != nil {
			return err
		}
	}
	p.parts = append(p.parts, serve.Named{Name: "controller", Service: serve.Func(func(ctx context.Context) error {
		defer conn.Close()
		return role.Run(ctx)
	})})
	return nil
}

// controllerName returns a lease id that survives a restart, and differs between the processes of
// a machine because only one can listen on address.
func controllerName(address string) string {
	host, _ := os.Hostname() // without it, the address alone is the name
	return host + "/" + address
}

func (p *process) dialCloud(name string) (*controlclient.Client, error) {
	c := p.cfg.Controller
	files := certs.Files{Cert: c.CertificateFile, Key: c.PrivateKeyFile, CA: c.CAFile}
	if c.CertificateFile == "" {
		files = cli.CertsDir(p.cfg).Controller("") // the cloud role may not have written them yet
	} else if _, err := files.ClientTLS(); err != nil {
		return nil, err
	}
	reconnect := grpc.WithConnectParams(grpc.ConnectParams{
		Backoff: grpcbackoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 2, Jitter: 0.2, MaxDelay: time.Second}, MinConnectTimeout: 20 * time.Second,
	})
	options := append(leaveFailingCloud(), reconnect, grpc.WithNoProxy())
	o := controlclient.Options{Address: p.cfg.ControllerDialAddr(), Controller: name, Instance: id.New("")}
	if c.CertificateFile == "" && p.controlKeys != nil {
		o.TLS = p.controlKeys.ClientTLS()
		return controlclient.New(o, append(options, grpc.WithAuthority(mtls.ControlName))...)
	}
	return controlclient.New(o, append(options, grpc.WithTransportCredentials(fileCredentials{credentials.NewTLS(nil), files}))...)
}

// fileCredentials reads its files at each handshake, so that a renewal needs no restart.
type fileCredentials struct {
	credentials.TransportCredentials
	files certs.Files
}

func (c fileCredentials) Clone() credentials.TransportCredentials { return c }

func (c fileCredentials) ClientHandshake(ctx context.Context, authority string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	mutual, err := c.files.ClientTLS()
	if err != nil {
		return nil, nil, fmt.Errorf("load the controller's certificate (use the cloud role's --data-dir, or set controller.certificate_file, "+
			"private_key_file and ca_file to the files from `paddock certs issue`): %w", err)
	}
	return credentials.NewTLS(mutual).ClientHandshake(ctx, authority, conn)
}

// openControllerHealth serves health and metrics. A standby is healthy if it can reach the cloud role.
func (p *process) openControllerHealth(ctx context.Context, role *controller.Controller) error {
	l, err := serve.Listen(ctx, "controller.listen", p.cfg.Controller.Listen)
	if err != nil {
		return err
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, r *http.Request) {
		state, err := role.Health()
		if err != nil || state == "" { // the endpoint is unauthenticated, so only the log has the cause
			serve.WriteError(w, r, fault.New(fault.PeerUnavailable, "cloud role"))
			return
		}
		serve.WriteJSON(w, http.StatusOK, map[string]string{"status": "ok", "state": state})
	})
	mux.Handle("GET /metrics", telemetry.Handler(p.metrics))
	h := p.readyIf("controller", func(context.Context) error {
		state, err := role.Health()
		if err == nil && state == "" {
			err = fault.New(fault.PeerUnavailable, "the cloud role has not responded yet")
		}
		return err
	}).Wrap(serve.NewMiddleware("controller", p.log, p.metrics).Wrap(mux))
	p.parts = append(p.parts, serve.Named{Name: "controller.http", Service: serve.HTTPOn(p.controlKeys.Listener(l), p.log, h)})
	p.listening = append(p.listening, fmt.Sprintf("%-15s %s", "controller", l.Addr()))
	return nil
}
