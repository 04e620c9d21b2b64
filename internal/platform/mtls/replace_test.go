//go:build linux

package mtls

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/atomicfile"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

func TestOpenConnectionsEndWithTheirCA(t *testing.T) {
	for _, side := range []string{"host", "master"} {
		t.Run(side, func(t *testing.T) {
			var c clock
			old, next := newCA(t), newCA(t)
			dirs := map[string]string{"host": t.TempDir(), "master": t.TempDir()}
			install := func(dir, signer string, more ...byte) {
				must(t, atomicfile.Replace(filepath.Join(dir, CAFile), slices.Concat(read(t, signer, CAFile), more)))
				must(t, atomicfile.Replace(filepath.Join(dir, CAKeyFile), read(t, signer, CAKeyFile)))
				c.advance(2 * reloadInterval)
			}
			for _, dir := range dirs {
				install(dir, old, read(t, next, CAFile)...)
			}
			host, master := open(t, Options{Dir: dirs["host"], HostID: "a", Now: c.now}), open(t, Options{Dir: dirs["master"], Now: c.now})
			server := serve.NewGRPC("cubelet", slog.New(slog.DiscardHandler), prometheus.NewRegistry(), host.HostServer(config.Auth{})...)
			hostpb.RegisterHostServiceServer(server, hostpb.UnimplementedHostServiceServer{})
			l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
			must(t, err)
			go func() { _ = server.Serve(l) }()
			defer server.Stop()
			conn, err := grpc.NewClient("passthrough:///"+l.Addr().String(), master.DialHost("a", "")...)
			must(t, err)
			defer conn.Close()
			call := func() error {
				_, err := hostpb.NewHostServiceClient(conn).ListSandboxes(t.Context(), &hostpb.ListSandboxesRequest{})
				return err
			}
			served := func(when string) {
				if err := call(); !strings.Contains(fmt.Sprint(err), "not implemented") {
					t.Fatalf("%s: %v", when, err)
				}
			}
			served("at first")
			before := master.Authorities()
			install(dirs[side], next, read(t, old, CAFile)...)
			served("while both CAs are trusted")
			if changed := master.Authorities() != before; changed != (side == "master") {
				t.Errorf("the master's digest changed: %t", changed)
			}
			install(dirs[side], next)
			if err := call(); !errors.Is(err, fault.PeerUnavailable) {
				t.Errorf("after the removal of the peer's CA: %v", err)
			}
		})
	}
}
