package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/frontends/e2b"
	"github.com/paddock-dev/paddock/internal/platform/clientfile"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/serve"
)

// e2bRetryTime leaves time to report a failure before an SDK's request times out.
const e2bRetryTime = 20 * time.Second

// listenE2B binds the address of the E2B API. Many programs use port 3000, so unless the address is
// configured or this is the only role, a busy port gives way to a free one.
func (p *process) listenE2B(ctx context.Context, alone bool) (net.Listener, error) {
	l, err := serve.Listen(ctx, "e2b.listen", cmp.Or(p.cfg.E2B.Listen, config.DefaultE2BListen))
	if errors.Is(err, fault.PortInUse) && p.cfg.E2B.Listen == "" && !alone {
		if l, err = serve.Listen(ctx, "e2b.listen", "127.0.0.1:0"); err == nil {
			p.log.WarnContext(ctx, config.DefaultE2BListen+" is in use, so the E2B API listens on another port. `paddock env` prints it; set e2b.listen to choose one", slog.String("address", l.Addr().String()))
		}
	}
	if err == nil {
		p.e2bAddr = l.Addr().String()
		p.listening = append(p.listening, fmt.Sprintf("%-15s %s", "e2b", l.Addr()))
	}
	return l, err
}

// e2bHandler returns the E2B API, which its role and the proxy share.
func (p *process) e2bHandler() (_ http.Handler, err error) {
	if p.e2b == nil {
		p.e2b, err = e2b.New(e2b.Deps{Config: p.cfg, TLS: p.controlKeys, Log: p.log.With("role", "e2b"), Metrics: p.metrics, RetryTime: e2bRetryTime})
	}
	return p.e2b, err
}

func (p *process) openE2B(l net.Listener) error {
	h, err := p.e2bHandler()
	if err == nil {
		p.parts = append(p.parts, serve.Named{Name: "e2b.http", Service: serve.HTTPOn(l, p.log, p.readiness("e2b").Wrap(h))})
	}
	return err
}

// saveE2BAddresses records for `paddock env` where this process serves E2B's clients.
func (p *process) saveE2BAddresses(dir string) error {
	if p.e2bAddr != "" {
		if err := clientfile.E2B.Write(dir, clientfile.Settings{Address: p.cfg.TLS.URL(p.e2bAddr), CAFile: p.controlKeys.CAFile()}); err != nil {
			return err
		}
	}
	_, port, err := net.SplitHostPort(p.proxyAddr)
	if err != nil {
		return nil //nolint:nilerr // this process runs no proxy
	}
	saved := clientfile.Settings{Address: p.cfg.TLS.URL(p.proxyAddr), CAFile: p.controlKeys.CAFile(), Domain: net.JoinHostPort(p.cfg.Proxy.Domain, port), NoAPI: !p.cfg.E2B.OnProxy}
	if p.cfg.Proxy.TLSCert != "" || p.cfg.TLS.Enabled && p.cfg.Proxy.Domain != "localhost" { // glibc does not resolve *.localhost
		if port == "443" {
			saved.Domain = p.cfg.Proxy.Domain
		}
		saved.Address = "https://sandbox." + saved.Domain
	}
	return clientfile.Proxy.Write(dir, saved)
}
