package serve

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"syscall"
	"time"

	"google.golang.org/grpc"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/certs"
)

// drainTimeout limits how long a server waits for requests in flight at shutdown.
const drainTimeout = 10 * time.Second

// HTTPServer serves one handler on one address.
type HTTPServer struct {
	listener     net.Listener
	server       *http.Server
	drainTimeout time.Duration
}

// Listen binds addr immediately, so that a conflict is detected before anything else starts. It returns
// fault.PortInUse, or fault.BadConfig for any other failure. key, which may be empty, names the setting in
// errors.
func Listen(ctx context.Context, key, addr string) (net.Listener, error) {
	key = cmp.Or(key, "listen")
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", addr)
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return nil, fault.Wrap(fault.PortInUse, err, "%s %s", key, addr)
	case err != nil:
		return nil, fault.Wrap(fault.BadConfig, err, "%s: cannot listen on %q", key, addr)
	}
	return l, nil
}

// HTTP binds listen (see Listen for the errors) and returns a server for h. Call Run to start serving.
func HTTP(ctx context.Context, log *slog.Logger, listen string, h http.Handler) (*HTTPServer, error) {
	l, err := Listen(ctx, "", listen)
	if err != nil {
		return nil, err
	}
	return HTTPOn(l, log, h), nil
}

// HTTPOn returns a server for h on l. It has no write timeout, because responses may stream; handlers set
// their own deadlines.
func HTTPOn(l net.Listener, log *slog.Logger, h http.Handler) *HTTPServer {
	return &HTTPServer{listener: l, drainTimeout: drainTimeout, server: &http.Server{
		Handler:           h,
		ReadHeaderTimeout: 10 * time.Second,
		IdleTimeout:       2 * time.Minute,
		MaxHeaderBytes:    1 << 20,
		ErrorLog:          slog.NewLogLogger(log.Handler(), slog.LevelDebug),
	}}
}

// WithHTTP2 enables HTTP/2, both negotiated and with prior knowledge.
func (s *HTTPServer) WithHTTP2() *HTTPServer {
	s.server.Protocols = new(http.Protocols)
	s.server.Protocols.SetHTTP1(true)
	s.server.Protocols.SetHTTP2(true)
	s.server.Protocols.SetUnencryptedHTTP2(true)
	return s
}

// WithTLS makes the server accept only TLS. It reloads the files when they change, and keeps the previous
// certificate if that fails.
func (s *HTTPServer) WithTLS(certFile, keyFile string) error {
	pair := &certs.Reloader[*tls.Certificate]{Paths: []string{certFile, keyFile}, Parse: certs.ParsePair, Interval: 10 * time.Second}
	if _, err := pair.Get(); err != nil {
		return err
	}
	if s.server.Protocols == nil {
		s.server.Protocols = new(http.Protocols)
		s.server.Protocols.SetHTTP1(true)
	}
	s.server.Protocols.SetHTTP2(true)
	s.server.TLSConfig = &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return pair.Get() }}
	return nil
}

// Addr returns the listen address.
func (s *HTTPServer) Addr() string { return s.listener.Addr().String() }

// Close releases the listener of a server that will not be run.
func (s *HTTPServer) Close() error { return s.listener.Close() }

// Run serves until ctx ends, then drains requests in flight. Their contexts are canceled only when the
// drain times out.
func (s *HTTPServer) Run(ctx context.Context) error {
	detached, streams := trackHijacked(context.WithoutCancel(ctx), ctx)
	requests, abort := context.WithCancel(detached)
	defer abort()
	s.server.BaseContext = func(net.Listener) context.Context { return context.WithValue(requests, shutdownKey{}, ctx) }
	done := make(chan error, 1)
	go func() {
		if s.server.TLSConfig != nil {
			done <- s.server.ServeTLS(s.listener, "", "")
			return
		}
		done <- s.server.Serve(s.listener)
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
	}
	stop, cancel := context.WithTimeout(requests, s.drainTimeout)
	defer cancel()
	err := s.server.Shutdown(stop)
	if errors.Is(err, context.DeadlineExceeded) {
		err = s.server.Close() // abort then cancels handlers that do not notice
	} else {
		streams.wait(stop)
	}
	<-done // ErrServerClosed
	return err
}

type shutdownKey struct{}

// UntilShutdown returns a copy of a request's context that also ends when its server begins to stop. A
// long poll would otherwise delay the stop.
func UntilShutdown(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	serving, ok := ctx.Value(shutdownKey{}).(context.Context)
	if !ok {
		return ctx, cancel
	}
	stop := context.AfterFunc(serving, cancel)
	return ctx, func() { stop(); cancel() }
}

// GRPCServer serves one gRPC server on one address.
type GRPCServer struct {
	listener     net.Listener
	server       *grpc.Server
	drainTimeout time.Duration
}

// GRPC binds listen (see Listen for the errors) and returns a service that runs s on it.
func GRPC(ctx context.Context, listen string, s *grpc.Server) (*GRPCServer, error) {
	l, err := Listen(ctx, "", listen)
	if err != nil {
		return nil, err
	}
	return GRPCOn(l, s), nil
}

// GRPCOn returns a service that runs s on l.
func GRPCOn(l net.Listener, s *grpc.Server) *GRPCServer {
	return &GRPCServer{listener: l, server: s, drainTimeout: drainTimeout}
}

// Addr returns the listen address.
func (s *GRPCServer) Addr() string { return s.listener.Addr().String() }

// Close releases the listener of a server that will not be run.
func (s *GRPCServer) Close() error { return s.listener.Close() }

// Run serves until ctx ends, then drains calls in flight, with a timeout.
func (s *GRPCServer) Run(ctx context.Context) error {
	done := make(chan error, 1)
	go func() { done <- s.server.Serve(s.listener) }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
	}
	force := time.AfterFunc(s.drainTimeout, s.server.Stop)
	defer force.Stop()
	s.server.GracefulStop()
	if err := <-done; !errors.Is(err, grpc.ErrServerStopped) { // the stop came before Serve
		return err
	}
	return nil
}
