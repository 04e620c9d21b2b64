package service

import (
	"context"
	"fmt"
	"net"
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

var balancers = map[Balancer]struct{ configFlag, config, server string }{
	HAProxy: {"-f", haproxyConfig, "server %[1]s %[1]s\n"},
	Nginx:   {"-c", nginxConfig, "server %s max_fails=0;\n"},
}

// Start runs the load balancer and returns its address. It sends each request to the next backend
// that accepts a connection. It never marks a backend as down, so a restarted one serves at once.
func (b Balancer) Start(tb testing.TB, backends ...string) (addr string) {
	tb.Helper()
	tier.Integration(tb)
	kind, ok := balancers[b]
	if !ok {
		tb.Fatalf("unknown load balancer %q", b)
	}
	program, err := Program(string(b))
	must(tb, err)
	var servers strings.Builder
	for _, backend := range backends {
		fmt.Fprintf(&servers, kind.server, backend)
	}
	command := func(dir string, port int) ([]string, []string, error) {
		file := filepath.Join(dir, "config")
		text := strings.NewReplacer("{dir}", dir, "{address}", address(port), "{servers}", servers.String()).Replace(kind.config)
		return nil, []string{program, kind.configFlag, file}, os.WriteFile(file, []byte(text), 0o600)
	}
	return run(tb, string(b), command, func(ctx context.Context, _ string, port int) error {
		conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", address(port))
		if err != nil {
			return err
		}
		return conn.Close()
	})
}
