package main

import (
	"crypto/x509"
	"encoding/pem"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/coder/websocket"

	"github.com/paddock-dev/paddock/internal/platform/certs"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime/runtimetest"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/egress/rig"
	"github.com/paddock-dev/paddock/test/service"
)

// The four ways from the sandbox to the same server. The firewall redirects only ports 80 and 443.
const (
	passed    = "cdn." + rig.Domain
	injected  = "api." + rig.Domain
	direct    = rig.OtherAddress + ":8443"
	mitmproxy = rig.OtherAddress + ":9443"

	key = "benchmark-key"
)

type setup struct {
	*cluster.Cluster
	options
	tb       cluster.TB
	internet *rig.Internet
	sandbox  string
}

func newSetup(tb cluster.TB, o options) *setup {
	s := &setup{options: o, tb: tb, internet: rig.NewInternet(tb)}
	servers := http.NewServeMux()
	servers.HandleFunc("/", serve)
	servers.Handle("packages."+rig.Domain+"/", distant(s.internet.Packages()))
	s.internet.Serve(servers)
	s.Cluster = cluster.Start(tb, cluster.Options{Defaults: true, Env: s.internet.Env})
	load, err := os.ReadFile(runtimetest.Build(tb, "test/egress/load"))
	s.Check(err)
	files := append(s.internet.Files(), service.File{Name: "usr/bin/load", Body: string(load), Mode: 0o755})
	s.AddTemplate(cluster.Template, service.GitImage(tb, s.Registry, files...))
	s.sandbox = strings.TrimSpace(s.Must("sandbox", "create", cluster.Template, "--memory", "1Gi", "--timeout", "1h",
		"--allow-out", passed+","+injected+","+rig.OtherAddress, "--inject", injected+":Authorization="+key))
	return s
}

var block = make([]byte, 1<<20)

func serve(w http.ResponseWriter, r *http.Request) {
	switch {
	case r.URL.Path == "/large":
		const blocks = 32
		w.Header().Set("Content-Length", strconv.Itoa(blocks*len(block)))
		for range blocks {
			_, _ = w.Write(block) // the client reports failures
		}
	case !strings.HasPrefix(r.URL.Path, "/public") && r.Header.Get("Authorization") != key:
		http.Error(w, "the header was not injected", http.StatusUnauthorized)
	case strings.HasSuffix(r.URL.Path, "/echo"):
		if c, err := websocket.Accept(w, r, nil); err == nil {
			defer c.CloseNow()
			stream := websocket.NetConn(r.Context(), c, websocket.MessageBinary)
			_, _ = io.Copy(stream, stream)
		}
	default:
		_, _ = w.Write(block[:1<<10])
	}
}

// startMitmproxy gives it the same job: to decrypt, add the header, and verify the server.
func (s *setup) startMitmproxy() {
	dir, certificate := s.tb.TempDir(), s.internet.TLS.Certificates[0]
	der, err := x509.MarshalPKCS8PrivateKey(certificate.PrivateKey)
	s.Check(err)
	pair := filepath.Join(dir, "server.pem")
	s.Check(os.WriteFile(pair, append(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), certs.EncodeCertificates(certificate.Certificate...)...), 0o600))
	host, port, _ := strings.Cut(mitmproxy, ":")
	cmd := exec.CommandContext(s.tb.Context(), service.Tool("peers", "mitmdump"), "--quiet", "--listen-host", host, "--listen-port", port,
		"--mode", "reverse:https://"+rig.Address, "--modify-headers", "/~q/Authorization/"+key, "--certs", pair,
		"--set", "confdir="+dir, "--set", "ssl_verify_upstream_trusted_ca="+s.internet.CAFile)
	cmd.Env = append(os.Environ(), "PYTHONPATH="+service.Tool("debian", "mitmproxy", "usr/lib/python3/dist-packages"))
	cmd.Stdout, cmd.Stderr = os.Stderr, os.Stderr
	s.internet.Inside(cmd.Start)
	s.tb.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	s.Eventually("mitmproxy listens", func() bool {
		c, err := net.Dial("tcp", mitmproxy)
		return err == nil && c.Close() == nil
	})
}

// proxyPID finds the egress proxy among the children of `paddock up`.
func (s *setup) proxyPID() int {
	out, err := exec.Command("pgrep", "--parent", strconv.Itoa(s.Process("up").PID), "--exact", "paddock-egress").Output()
	s.Check(err)
	pid, err := strconv.Atoi(strings.TrimSpace(string(out)))
	s.Check(err)
	return pid
}
