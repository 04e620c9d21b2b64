package service

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/tier"
)

// Balancer names the program of an HTTP load balancer.
type Balancer string

// The load balancers that setup provides.
const (
	HAProxy Balancer = "haproxy"
	Nginx   Balancer = "nginx"
	Traefik Balancer = "traefik"
)

// HAProxy has no default timeouts; these are the values in Debian's configuration file.
const haproxyConfig = `global
	maxconn 1000
defaults
	mode http
	timeout connect 5s
	timeout client 50s
	timeout server 50s
	option forwardfor
	option redispatch 1
listen paddock
	bind {address}
	balance roundrobin
	{servers}
`

// nginx keeps its default timeouts and buffering. Its workers run as root, to write in the server's directory.
const nginxConfig = `daemon off;
user root;
pid {dir}/nginx.pid;
error_log stderr;
events {}
http {
	access_log off;
	client_body_temp_path {dir}/body;
	proxy_temp_path {dir}/proxy;
	fastcgi_temp_path {dir}/fastcgi;
	scgi_temp_path {dir}/scgi;
	uwsgi_temp_path {dir}/uwsgi;
	upstream paddock {
		{servers}
	}
	server {
		listen {address};
		client_max_body_size 0;
		location / {
			proxy_pass http://paddock;
			proxy_http_version 1.1;
			proxy_set_header Host $http_host;
			proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
			proxy_set_header Upgrade $http_upgrade;
			proxy_set_header Connection $http_connection;
		}
	}
}
`

// Traefik keeps its default timeouts. The file is both its static and its dynamic configuration.
const traefikConfig = `global: {checkNewVersion: false, sendAnonymousUsage: false}
entryPoints:
  web: {address: "{address}"}
providers:
  file: {filename: "{dir}/config.yaml"}
http:
  routers:
    paddock: {rule: "PathPrefix(\"/\")", service: paddock, middlewares: [retry]}
  middlewares:
    retry: {retry: {attempts: 4}}
  services:
    paddock:
      loadBalancer:
        servers: [{servers}]
        {check}
`

var balancers = map[Balancer]struct{ configFlag, config, server, check string }{
	HAProxy: {"-f", haproxyConfig, "server %[1]s %[1]s\n", ""},
	Nginx:   {"-c", nginxConfig, "server %s max_fails=0;\n", ""},
	Traefik: {"--configFile", traefikConfig, `{url: "http://%s"},`, "healthCheck: {path: %q, interval: 1s, timeout: 2s}"},
}

// Start runs the load balancer and returns its address. It sends each request to the next backend
// that accepts a connection. It never marks a backend as down, so a restarted one serves at once.
func (b Balancer) Start(tb testing.TB, backends ...string) (addr string) {
	tb.Helper()
	return b.StartChecked(tb, "", backends...)
}

// StartChecked is Start with an active health check, which only Traefik has here. It requests path
// from each backend every second, and leaves out those that fail. An empty path disables the check.
func (b Balancer) StartChecked(tb testing.TB, path string, backends ...string) (addr string) {
	tb.Helper()
	tier.Integration(tb)
	kind, ok := balancers[b]
	if !ok || path != "" && kind.check == "" {
		tb.Fatalf("unknown load balancer %q, or it has no health check", b)
	}
	program, err := Program(string(b))
	must(tb, err)
	var servers strings.Builder
	for _, backend := range backends {
		fmt.Fprintf(&servers, kind.server, backend)
	}
	check := ""
	if path != "" {
		check = fmt.Sprintf(kind.check, path)
	}
	command := func(dir string, port int) ([]string, []string, error) {
		file := filepath.Join(dir, "config.yaml") // Traefik needs the extension
		text := strings.NewReplacer("{dir}", dir, "{address}", address(port), "{servers}", servers.String(), "{check}", check).Replace(kind.config)
		return nil, []string{program, kind.configFlag, file}, os.WriteFile(file, []byte(text), 0o600)
	}
	return run(tb, string(b), command, func(ctx context.Context, _ string, port int) error {
		if b == Traefik {
			return hasRoutes(ctx, port)
		}
		conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", address(port))
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

// hasRoutes fails while Traefik has not loaded its routes, which it does after it starts to listen.
func hasRoutes(ctx context.Context, port int) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address(port)+"/", nil)
	if err != nil {
		return err
	}
	r.Close = true
	resp, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusNotFound && strings.HasPrefix(resp.Header.Get("Content-Type"), "text/plain") {
		return errors.New("no routes are loaded") // Paddock's own 404 is JSON
	}
	return nil
}
