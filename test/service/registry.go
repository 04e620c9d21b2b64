package service

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/paddock-dev/paddock/test/tier"
)

const registryConfig = `version: 0.1
log:
  accesslog:
    disabled: true
  level: warn
storage:
  filesystem:
    rootdirectory: %s
  delete:
    enabled: true
http:
  addr: %s
  net: tcp
`

// Registry returns host:port of a fresh, empty container registry that speaks
// plain HTTP and lets everybody in.
func Registry(tb testing.TB) (hostport string) {
	tb.Helper()
	tier.Integration(tb)
	return run(tb, "registry", registryCommand(""), registryReady)
}

// SharedRegistry is like Registry, but one server lasts until the test process ends. Tests that
// run in parallel must not push different images under one name.
func SharedRegistry(tb testing.TB) (hostport string) {
	tb.Helper()
	tier.Integration(tb)
	port, err := sharedRegistry()
	must(tb, err)
	return address(port)
}

var sharedRegistry = sync.OnceValues(func() (port int, err error) {
	_, port, err = launch("registry", registryCommand(""), registryReady) // its keeper stops it
	return port, err
})

// registryCommand starts a registry with more lines at the end of its configuration.
func registryCommand(more string) commandFunc {
	return func(dir string, port int) (env, args []string, err error) {
		server, err := Program("docker-registry")
		if err != nil {
			return nil, nil, err
		}
		file := filepath.Join(dir, "config.yml")
		text := fmt.Sprintf(registryConfig, filepath.Join(dir, "data"), address(port)) + more
		return nil, []string{server, "serve", file}, os.WriteFile(file, []byte(text), 0o600)
	}
}

func registryReady(ctx context.Context, _ string, port int) error {
	return get(ctx, "http://"+address(port)+"/v2/")
}

// SecureRegistry is Registry over TLS. It admits only clients that present c, which is also its own certificate.
func SecureRegistry(tb testing.TB, c Certificate) (hostport string) {
	tb.Helper()
	tier.Integration(tb)
	tls := fmt.Sprintf("  tls: {certificate: %s, key: %s, clientcas: [%[1]s]}\n", c.File, c.KeyFile)
	return run(tb, "registry", registryCommand(tls), c.handshake)
}

// get asks for url and wants a 200.
func get(ctx context.Context, url string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	if resp.StatusCode != http.StatusOK {
		return errors.Join(fmt.Errorf("%s answered %s", url, resp.Status), resp.Body.Close())
	}
	return resp.Body.Close()
}
