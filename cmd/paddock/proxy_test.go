package main

import (
	"bytes"
	"net/http"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/test/service"
)

// runLine runs a command line in this process, and returns all that it printed.
func runLine(t *testing.T, stdin, line string) (code int, printed string) {
	var out output
	code = run(t.Context(), strings.Fields(line), bytes.NewBufferString(stdin), &out, &out)
	return code, out.String()
}

func (u *up) testClientProxy(t *testing.T) {
	certificate := service.NewCertificate(t)
	proxy := service.NewProxy(t, certificate.TLS)
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	t.Setenv("PADDOCK_CLIENT_PROXY", proxy.URL)
	t.Setenv("PADDOCK_CA_FILE", certificate.File)
	t.Setenv("PADDOCK_INSECURE_HTTP", "true")
	for _, c := range []struct{ stdin, line, want string }{
		{u.apiKey, "login --key-stdin http://" + strings.Replace(u.master, "127.0.0.1", service.ProxiedHost, 1), "logged in"},
		{"", "run list -o json", "["},
		{"through a tunnel", "sandbox run -i box cat", "through a tunnel"},
	} {
		if code, printed := runLine(t, c.stdin, c.line); code != 0 || !strings.Contains(printed, c.want) || strings.Contains(printed, "will not work") {
			t.Errorf("%s: status %d: %s", c.line, code, printed)
		}
	}
	if proxy.Requests(http.MethodConnect) == 0 {
		t.Error("the command did not use a WebSocket")
	}
}

func TestAFailedConnectionMentionsAnIgnoredProxy(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	names := []string{"HTTP_PROXY", "http_proxy", "HTTPS_PROXY", "https_proxy", "ALL_PROXY", "all_proxy"}
	for _, name := range names {
		t.Setenv(name, "")
	}
	proxy, address := service.NewProxy(t, nil), "http://"+service.FreeAddr(t)
	if _, printed := runLine(t, "", "login "+address); strings.Contains(printed, "PROXY") {
		t.Errorf("without a variable: %s", printed)
	}
	lines := []string{"login " + address, "sandbox exec --address " + address + " " + someSandbox + " true", "run list --cloud-address " + address}
	for i, name := range names {
		t.Setenv(name, proxy.URL)
		code, printed := runLine(t, "", lines[i%len(lines)])
		if code == 0 || !strings.Contains(printed, name+" is set") || !strings.Contains(printed, "PADDOCK_CLIENT_PROXY") || strings.Contains(printed, proxy.Password[:20]) {
			t.Errorf("with %s: status %d: %s", name, code, printed)
		}
		t.Setenv(name, "")
	}
}

func TestAnInvalidClientProxyIsRefused(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	address := "http://" + service.FreeAddr(t)
	for _, value := range []string{"proxy.invalid:3128", "socks5://me:hunter2@proxy.invalid", "http://me:hunter2/x@proxy.invalid", "http://", "http://proxy.invalid:99999"} {
		t.Setenv("PADDOCK_CLIENT_PROXY", value)
		for _, line := range []string{"login " + address, "sandbox list --address " + address, "run list --cloud-address " + address, "mcp --template base --address " + address} {
			if code, printed := runLine(t, "", line); code != 2 || !strings.Contains(printed, "PADDOCK_CLIENT_PROXY must") || strings.Contains(printed, "hunter2") {
				t.Errorf("%s with %s: status %d: %s", line, value, code, printed)
			}
		}
	}
}

func TestTheConfigurationIgnoresTheClientProxy(t *testing.T) {
	l, err := config.Read(config.LoadOptions{Environ: []string{"PADDOCK_DATA_DIR=" + t.TempDir(), "PADDOCK_CLIENT_PROXY=not a URL"}})
	if err != nil || len(l.Notices) > 0 {
		t.Errorf("%v, with the notices %q", err, l.Notices)
	}
}
