// Package console tests the console's server against real roles and a real sandbox. The pages are
// tested in web/test.
package console

import (
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/mtls"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/console/consoletest"
	"github.com/paddock-dev/paddock/test/service"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestConsoleWithSplitRolesUnderTLS(t *testing.T) {
	c := cluster.Start(t, cluster.Options{Roles: []string{"master", "templatecenter", "cubelet", "cloud"}, TLS: true})
	trust, err := client.TrustCA(filepath.Join(config.TLSDir(c.DataDir), mtls.CAFile))
	check(t, err)
	anonymous := consoletest.New(t, "https://"+c.Getenv("PADDOCK_MASTER_LISTEN"))
	anonymous.HTTP = &http.Client{Transport: &http.Transport{TLSClientConfig: trust, DisableKeepAlives: true}}
	c.AddTemplate("base", service.BusyboxImage(t, c.Registry, "sh", "stty", "sleep"))
	c.Must("tpl", "share", "base")
	c.Must("tenant", "create", "acme")
	key := func(flags ...string) string {
		return strings.TrimSpace(c.Must(append([]string{"key", "create"}, flags...)...))
	}
	memberKey := key("--tenant", "acme")
	created, err := client.New(anonymous.URL, memberKey, client.WithTLSConfig(trust)).CreateSandbox(t.Context(), client.SandboxCreateRequest{TemplateID: "base", Timeout: new(int64(-1))})
	check(t, err)
	box := "sandbox_id=" + created.SandboxID

	token, ok := strings.CutPrefix(strings.TrimSpace(c.Must("ui", "--api-key", memberKey)), anonymous.URL+"/ui/login#token=")
	member := anonymous.Login("token", token)
	if !ok || !member.Cookie.Secure {
		t.Errorf("link %q, cookie %+v", token, member.Cookie)
	}

	member.Expect(200, "PUT /ui/api/master/cube/sandbox/files?path=/tmp/page.html&"+box, "<script>1</script>")
	file := member.Expect(200, "GET /ui/api/master/cube/sandbox/files?path=/tmp/page.html&"+box, "")
	if file.Body != "<script>1</script>" || file.Header.Get("Content-Disposition") != "attachment; filename=page.html" {
		t.Errorf("download: %+v", file)
	}

	term, _ := member.Dial(box + "&columns=90&rows=20")
	term.Type("kept=42; stty size; read line; stty size\n") // A shell that is about to prompt can undo a resize.
	term.Await("20 90")
	term.Send(`{"type":"resize","columns":100,"rows":30}`)
	term.Type("\n")
	term.Await("30 100")
	check(t, term.Conn.CloseNow())
	term, _ = member.Dial(box + "&terminal=" + term.Ready.Terminal)
	term.Await("20 90") // replayed
	term.Type("exit $kept\n")
	if last := term.NextFrame(); !term.Ready.Resumed || last.Type != "exit" || last.Code != 42 {
		t.Errorf("after a reconnect: %+v, then %+v", term.Ready, last)
	}
	for code, key := range map[string]string{"permission_denied": key("--tenant", "acme", "--role", "read-only"), "sandbox_not_found": key("--tenant", "default")} {
		if term, _ := anonymous.Login("key", key).Dial(box); term.Ready.Error.Code != code {
			t.Errorf("got %+v, want %s", term.Ready, code)
		}
		for _, mode := range []string{"", "&control=true"} {
			screen, _ := anonymous.Login("key", key).DialScreen(box + mode)
			if last := screen.NextFrame(); last.Error.Code != code {
				t.Errorf("screen%s: got %+v, want %s", mode, last, code)
			}
		}
	}
	screen, _ := member.DialScreen(box)
	if got := screen.NextFrame().Error; got.Code != "display_not_found" || !strings.Contains(got.Message, "x11vnc is not installed") || got.Remedy == "" {
		t.Errorf("the screen of an image without a desktop: %+v", got)
	}

	// The master alone knows no cloud. The session and the shell outlive the restart that tells it.
	member.Expect(503, "GET /ui/api/cloud/api/v1/tenants/acme/runs", "")
	term, _ = member.Dial(box)
	term.Type("kept=7; echo set-$kept\n")
	term.Await("set-7")
	c.Stop("master")
	c.Spawn("master", "master", "PADDOCK_CONSOLE_CLOUD_URL="+c.CloudURL)
	c.WaitReady()
	if term, _ = member.Dial(box + "&terminal=" + term.Ready.Terminal); term.Ready.Type != "ready" || !term.Ready.Resumed {
		t.Errorf("after a restart: %+v", term.Ready)
	}
	term.Type("echo kept-$kept\n")
	term.Await("kept-7")
	member.Expect(200, "GET /ui/api/cloud/api/v1/tenants/acme/runs", "")
	member.Expect(403, "GET /ui/api/cloud/api/v1/tenants/default/runs", "")
	anonymous.Login("key", c.APIKey).Expect(200, "GET /ui/api/cloud/api/v1/tenants/default/runs", "")

	c.Must("key", "revoke", memberKey)
	member.Expect(401, "GET /ui/api/cloud/api/v1/tenants/acme/runs", "")
	if last := term.NextFrame(); last.Error.Code != "unauthenticated" {
		t.Errorf("after a revocation: %+v", last)
	}

	c.Stop("master")
	c.Spawn("master", "master", "PADDOCK_CONSOLE_ENABLED=false")
	c.WaitReady()
	anonymous.Expect(404, "GET /ui/", "")
	if got := c.Try("ui"); !strings.Contains(got.Stderr, "console.enabled") {
		t.Errorf("paddock ui without a console: %+v", got)
	}
}
