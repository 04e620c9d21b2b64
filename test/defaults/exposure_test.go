package defaults_test

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/service"
)

// serve is the handler of the sites in the test's internet.
func serve(w http.ResponseWriter, r *http.Request) {
	switch r.URL.Path {
	case "/signed":
		w.Header().Set("Link", `</page?cursor=hidden-cursor>; rel="next"`)
		http.Redirect(w, r, "/file?signature=hidden-signature&"+r.URL.RawQuery, http.StatusFound)
	case "/file":
		_, _ = fmt.Fprint(w, r.URL.Query().Get("signature") == "hidden-signature" && r.URL.Query().Get("token") == "hidden-token")
	default:
		_, _ = io.WriteString(w, "hello")
	}
}

func checkPorts(w world) {
	dir := w.t.TempDir()
	w.Check(os.WriteFile(filepath.Join(dir, "Dockerfile"), []byte("FROM template://"+template+"\nEXPOSE 8000\n"), 0o644))
	w.Must("tpl", "build", dir, "--alias", "server")
	s := w.create("server")
	s.shell("echo private >/tmp/index.html; busybox httpd -h /tmp -p 8000; busybox httpd -h /tmp -p 127.0.0.1:8001")
	status := func(s sandbox, port int) string {
		r, err := http.NewRequestWithContext(w.t.Context(), http.MethodGet, "http://"+w.Getenv("PADDOCK_PROXY_LISTEN"), nil)
		w.Check(err)
		r.Host = fmt.Sprintf("%d-%s.localhost", port, s.id)
		response, err := http.DefaultClient.Do(r)
		w.Check(err)
		w.Check(response.Body.Close())
		return fmt.Sprint(response.StatusCode)
	}
	forward := func(port int32) {
		conn, err := w.Master.DialPort(w.t.Context(), s.id, int(port))
		w.Check(err)
		defer conn.Close()
		_, err = io.WriteString(conn, "GET / HTTP/1.0\r\n\r\n")
		w.Check(err)
		if response, err := io.ReadAll(conn); !strings.Contains(string(response), "private") {
			w.t.Errorf("a forward to port %d: %q, %v", port, response, err)
		}
	}
	w.equal("a port that nobody has named", status(s, 8000), "403")
	w.equal("that port of a clone", status(w.own(s.do("clone")), 8000), "403")
	forward(8000)

	s.do("url", "8001")
	w.Eventually("the port whose URL was asked for", func() bool { return status(s, 8001) == "200" })
	w.equal("the other port", status(s, 8000), "403")
	forward(8000)
	s.do("url", "8000")
	w.Eventually("both ports", func() bool { return status(s, 8000) == "200" && status(s, 8001) == "200" })

	created, err := w.Master.CreateSandbox(w.t.Context(), client.SandboxCreateRequest{TemplateID: "server", E2B: &client.E2BOptions{}})
	w.Check(err)
	e2b := w.own(created.SandboxID)
	e2b.shell("echo public >/tmp/index.html; busybox httpd -h /tmp -p 9000")
	e2b.do("url", "8000")
	w.equal("a port of one of E2B's sandboxes", status(e2b, 9000), "200")
}

func checkLinks(w world) {
	s, target := w.create(template), filepath.Join(w.t.TempDir(), "out")
	s.shell("busybox mkdir /tmp/out; cd /tmp/out; echo a >a; busybox ln -s a inside; busybox ln -s /etc/passwd report; busybox ln -s ../../key up")
	r := w.Try("sandbox", "cp", s.id+":/tmp/out", target)
	names, err := filepath.Glob(target + "/*")
	w.Check(err)
	w.equal("the download", strings.ReplaceAll(strings.Join(names, " "), target+"/", ""), "a inside")
	if r.Code != 0 || !strings.Contains(r.Stderr, "report -> /etc/passwd") || !strings.Contains(r.Stderr, "up -> ../../key") {
		w.t.Errorf("the download does not list what it left out: %+v", r)
	}
}

func checkRecordings(w world) {
	const download = "curl -sSL 'https://" + public + "/signed?token=hidden-token'"
	w.Must("volume", "create", "recording", "--size", "32Mi")
	s := w.create(template, "--record", "recording")
	for range 2 {
		w.equal("the redirect while recording", s.shell("curl -so /dev/null -w '%{redirect_url}' 'https://"+public+"/signed?token=hidden-token'"),
			"https://"+public+"/file?signature=hidden-signature&token=hidden-token")
	}
	w.equal("the download while recording", s.shell(download), "true")
	s.do("delete")
	stored := w.Must("sandbox", "run", template, "--volume", "recording:/r:ro", "--", "bash", "-c", "busybox cat /r/*.jsonl /r/????????????????*")
	if strings.Contains(stored, "hidden") || !strings.Contains(stored, "/signed") {
		w.t.Errorf("the recording has:\n%s", stored)
	}
	replay := w.create(template, "--replay", "recording")
	w.equal("the download in a replay", replay.shell(download), "true")
	if got := replay.shell(strings.Replace(download, "hidden-token", "other", 1)); !strings.Contains(got, "does not have this download") {
		w.t.Errorf("a download with another query: %q", got)
	}

	strict := w.newTemplate(&client.NetworkConfig{AllowOut: []string{public}}, nil)
	w.create(strict, "--record", "recording:strict").reaches("a recording from a template with an allow list", public)
}

func checkPlainHTTP(w world) {
	const remote = "198.51.100.1" // the test's own address in its internet
	_, port, _ := strings.Cut(service.FreeAddr(w.t), ":")
	for role, setting := range map[string]string{
		"master": "PADDOCK_MASTER_LISTEN=0.0.0.0:" + port, "proxy": "PADDOCK_PROXY_LISTEN=:" + port,
		"cubelet": "CUBE_MASTER_ADDR=http://" + remote + ":" + port, "e2b": "PADDOCK_E2B_LISTEN=" + remote + ":" + port,
	} {
		server := w.Command(role)
		server.Env = append(server.Env, setting)
		if r := w.Exec(server); r.Code == 0 || !strings.Contains(r.Stderr, "tls.insecure_http") {
			w.t.Errorf("%s with %s: %+v", role, setting, r)
		}
	}
	address := "http://" + remote + ":" + port
	w.refuses("PADDOCK_INSECURE_HTTP", "login", address)
	w.refuses("PADDOCK_INSECURE_HTTP", "sandbox", "list", "--address", address)
}
