package kube

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/id"
)

// release is a client of an installed chart. It reaches Services by name, through the cluster's DNS.
type release struct {
	*cluster
	namespace, name, key string
	roots                *x509.CertPool
	api                  *client.Client
	retries              atomic.Int64
}

func (c *cluster) connect(namespace, name string) *release {
	c.t.Helper()
	secret := func(name, key string) string {
		return c.sh(fmt.Sprintf(`kubectl -n %s get secret %s -o jsonpath='{.data.%s}' | base64 -d`, namespace, name, key))
	}
	p := &release{cluster: c, namespace: namespace, name: name, key: secret(name, "api-key"), roots: x509.NewCertPool()}
	p.roots.AppendCertsFromPEM([]byte(secret(name+"-ca", `tls\.crt`)))
	p.api = client.New(p.url("master", 8089), p.key, client.WithHTTPClient(p.httpClient("")))
	return p
}

func (p *release) url(role string, port int) string {
	return fmt.Sprintf("https://%s-%s.%s.svc.cluster.local:%d", p.name, role, p.namespace, port)
}

// httpClient verifies certificates for serverName, or else for the name that it dials.
func (p *release) httpClient(serverName string) *http.Client {
	dialer := &net.Dialer{Timeout: 30 * time.Second, Resolver: &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, network, nodeIP+":53")
	}}}
	transport := &http.Transport{DialContext: dialer.DialContext, TLSClientConfig: &tls.Config{RootCAs: p.roots, ServerName: serverName, MinVersion: tls.VersionTLS12}}
	p.t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}

// retry repeats a call for as long as Paddock says that this may help.
func (p *release) retry(what string, call func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(p.t.Context(), patience)
	defer cancel()
	for logged := ""; ; {
		err := call(ctx)
		if e, ok := errors.AsType[*client.Error](err); !ok || !e.Retryable || backoff.Sleep(ctx, 500*time.Millisecond) != nil {
			if err != nil {
				return fmt.Errorf("%s: %w", what, err)
			}
			return nil
		} else if e.Code != logged {
			logged = e.Code
			p.step(fmt.Sprintf("retrying %s after %s: %v", what, e.Code, err))
		}
		p.retries.Add(1)
	}
}

func (p *release) create(template string) (sandbox string, err error) {
	request := client.SandboxCreateRequest{RequestID: id.New("test-"), TemplateID: template, Ports: []int32{8080}}
	err = p.retry("create", func(ctx context.Context) error {
		r, err := p.api.CreateSandbox(ctx, request)
		sandbox = r.SandboxID
		return err
	})
	return sandbox, err
}

func (p *release) exec(sandbox, script string) (string, error) {
	var out bytes.Buffer
	request := client.ExecRequest{RequestID: id.New("test-"), SandboxID: sandbox, Command: []string{"sh", "-c", script}}
	err := p.retry("exec", func(ctx context.Context) error {
		out.Reset()
		exit, err := p.api.Exec(ctx, request, &out, &out)
		if err == nil && exit.Code != 0 {
			return fmt.Errorf("%s in %s: %+v: %s", script, sandbox, exit, &out)
		}
		return err
	})
	return strings.TrimSpace(out.String()), err
}

// get fetches a URL, under another host name if host is set.
func (p *release) get(url, host, serverName string) (body string) {
	p.t.Helper()
	hc := p.httpClient(serverName)
	must(p.t, p.retry("GET "+url, func(ctx context.Context) error {
		r, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		must(p.t, err)
		r.Host = host
		r.Header.Set("X-API-Key", p.key)
		response, err := hc.Do(r)
		if err != nil {
			_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
			return &client.Error{ErrorDetail: client.ErrorDetail{Code: "transport", Message: err.Error(), Retryable: !untrusted}}
		}
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		if body = string(text); response.StatusCode != http.StatusOK {
			return &client.Error{ErrorDetail: client.ErrorDetail{Code: response.Status, Message: body, Retryable: response.StatusCode == http.StatusServiceUnavailable}}
		}
		return err
	}))
	return body
}

// checkMetrics scrapes every pod as the chart's ServiceMonitors tell Prometheus to.
func (p *release) checkMetrics(pods int) {
	p.t.Helper()
	lines := strings.Split(p.sh(`kubectl -n `+p.namespace+` get pods -l paddock.dev/plane -o go-template='{{range .items}}{{if not .metadata.deletionTimestamp}}`+
		`{{index .metadata.labels "paddock.dev/plane"}} {{.status.podIP}}:{{range (index .spec.containers 0).ports}}{{if eq .name "http"}}{{.containerPort}}{{end}}{{end}}{{"\n"}}{{end}}{{end}}'`), "\n")
	if len(lines) != pods {
		p.t.Errorf("want %d pods: %q", pods, lines)
	}
	for _, line := range lines {
		plane, address, _ := strings.Cut(line, " ")
		serverName := map[string]string{"control": "control.paddock.internal", "compute": "host.paddock.internal"}[plane]
		contains(p.t, p.get("https://"+address+"/metrics", "", serverName), "paddock_")
	}
}

// witness is a sandbox with a file, and a web server that a restart of the sandbox would end.
type witness struct {
	*release
	id, state string
}

// The server forks for each request, so only its lowest pid counts.
const witnessState = `cat /root/index.html; for pid in $(pidof httpd); do echo $pid; done | sort -n | head -n 1`

func (p *release) startWitness(template string) *witness {
	p.t.Helper()
	sandbox, err := p.create(template)
	must(p.t, err)
	state, err := p.exec(sandbox, `echo `+sandbox+` >/root/index.html; pidof httpd >/dev/null || httpd -p 8080 -h /root; `+witnessState)
	must(p.t, err)
	return &witness{release: p, id: sandbox, state: state}
}

func (w *witness) unchanged() error {
	state, err := w.exec(w.id, witnessState)
	if err == nil && state != w.state {
		return fmt.Errorf("sandbox %s has the file and process %q, want %q", w.id, state, w.state)
	}
	return err
}

// check also reaches the witness through the proxy and the E2B API.
func (w *witness) check() {
	w.t.Helper()
	page := w.get(w.url("proxy", 3002), "8080-"+w.id+".localhost", "")
	contains(w.t, page, w.id)
	contains(w.t, w.get(w.url("e2b", 3000)+"/sandboxes/"+w.id, "", ""), w.id)
	must(w.t, w.unchanged())
}

func (p *release) buildTemplate(alias, image string) {
	p.t.Helper()
	request := client.FromImageRequest{
		RequestID: id.New("test-"), SourceImageRef: image, Alias: alias, WritableLayerSize: "64Mi",
		Overrides: &client.ContainerOverride{Command: []string{"sleep"}, Args: []string{"2147483647"}},
	}
	must(p.t, p.retry("build", func(ctx context.Context) error {
		job, err := p.api.CreateTemplateFromImage(ctx, request)
		if err == nil {
			job, err = p.api.WaitForJob(ctx, job.JobID)
		}
		if err == nil && job.Status != "READY" {
			return fmt.Errorf("job: %+v", job)
		}
		return err
	}))
}
