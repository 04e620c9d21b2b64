package starters_test

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

const (
	microVMGrant = "PADDOCK_MICROVM_CAPABILITIES_ALLOWED=CAP_NET_ADMIN,CAP_NET_RAW,CAP_SYS_ADMIN,CAP_SYS_PTRACE,CAP_SYS_RESOURCE"
	dockerGrant  = "PADDOCK_RUNSC_CAPABILITIES_ALLOWED=CAP_NET_ADMIN,CAP_NET_RAW,CAP_SYS_ADMIN"
)

func TestDocker(t *testing.T) {
	tier.Long(t)
	node(t, docker(t, "runsc", dockerGrant), "docker.mjs")
}

func TestDockerOnMicroVM(t *testing.T) {
	tier.Long(t)
	docker(t, "microvm", microVMGrant)
}

// docker follows one sandbox through the steps of docker.sh and each way of saving it.
func docker(t *testing.T, driver, grant string) *cluster.Cluster {
	c := cluster.Start(t, cluster.Options{Env: service.DriverEnv(driver,
		"DEBIAN_MIRROR="+service.DebianMirror(t), "DEBIAN_SECURITY_MIRROR=none", grant,
		"PADDOCK_RESOLV_CONF="+serveNames(t),
	)})
	serveRegistry(t, c)
	shell(t, c, "paddock tpl starter docker --writable-layer-size 2Gi --driver "+driver)
	script, err := os.ReadFile("docker.sh")
	c.Check(err)
	sandbox := func(args ...string) string {
		t.Helper()
		return strings.TrimSpace(c.MustSlowly("", append([]string{"sandbox"}, args...)...))
	}
	steps := func(id string, names ...string) {
		t.Helper()
		t.Log(names)
		sandbox(append([]string{"exec", id, "--timeout", "20m", "--", "bash", "-c", string(script), "docker.sh"}, names...)...)
	}
	refused := func(want string, args ...string) {
		t.Helper()
		if r := c.Try(append([]string{"sandbox"}, args...)...); r.Code == 0 || !strings.Contains(r.Stderr, want) {
			t.Fatalf("%q: status %d, want %s: %s", args, r.Code, want, r.Stderr)
		}
	}

	refused("capability_denied", "create", "docker", "--driver", "oci")
	id := sandbox("create", "docker", "--allow-out", "outside.example", "--port", "8080", "--on-timeout", "pause", "--timeout", "1h")
	steps(id, "pull", "build", "layers", "reload", "layers", "egress", "up", "services")
	checkPublished(t, c, id)

	if driver == "runsc" {
		for _, save := range []string{"pause", "snapshot", "clone"} {
			refused("Remedy: stop its containers", save, id)
		}
		steps(id, "no_frames")
	} else {
		steps(id, "stock", "remember")
		sandbox("pause", id)
		sandbox("resume", id)
		clone := sandbox("clone", id)
		for _, restored := range []string{id, clone} {
			steps(restored, "remembered", "services")
			checkPublished(t, c, restored)
		}
		sandbox("delete", clone)
	}
	sandbox("snapshot", id, "--memory=false")
	steps(id, "services")

	sandbox("update", id, "--allow-out", service.OutsideAddress)
	steps(id, "raw_allowed")
	sandbox("update", id, "--allow-out", "other.example")
	steps(id, "denied")
	sandbox("update", id, "--allow-out", "outside.example")

	sandbox("pause", id, "--memory=false")
	sandbox("resume", id)
	steps(id, "services", "layers", "down", "serve_on_host", "served_on_host")

	sandbox("pause", id)
	sandbox("resume", id)
	steps(id, "served_on_host", "egress")
	clone := sandbox("clone", id)
	steps(clone, "served_on_host", "up", "services")
	if driver == "runsc" {
		sandbox("timeout", clone, "1s")
		c.Eventually("the idle pause is refused", func() bool { return strings.Contains(sandbox("info", clone), "networks of their own") })
	}
	checkPublished(t, c, clone)
	sandbox("delete", clone)

	c.MustSlowly("", "tpl", "commit", id, "--alias", "with-images")
	sandbox("delete", id)
	id = sandbox("create", "with-images")
	steps(id, "layers")
	sandbox("delete", id)
	return c
}

// checkPublished requests the port that Compose has published, through the proxy.
func checkPublished(t *testing.T, c *cluster.Cluster, id string) {
	t.Helper()
	c.Must("sandbox", "url", id, "8080")
	c.Eventually("the published port answers", func() bool {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+c.Getenv("PADDOCK_PROXY_LISTEN"), nil)
		c.Check(err)
		req.Header = http.Header{"E2b-Sandbox-Id": {id}, "E2b-Sandbox-Port": {"8080"}}
		resp, err := http.DefaultClient.Do(req)
		c.Check(err)
		resp.Body.Close()
		return resp.StatusCode == http.StatusOK && resp.ContentLength == int64(len("hello"))
	})
}

// serveRegistry makes the cluster's registry, with BusyBox, and a few pages available to sandboxes.
func serveRegistry(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	service.BusyboxImage(t, c.Registry)
	mux := http.NewServeMux()
	mux.Handle("/v2/", httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: c.Registry}))
	mux.HandleFunc("/hello", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "hello") })
	mux.HandleFunc("/count", func(w http.ResponseWriter, r *http.Request) {
		n, _ := io.Copy(io.Discard, r.Body)
		fmt.Fprint(w, n)
	})
	mux.HandleFunc("/large", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, strings.Repeat("x", 4<<20)) })
	service.ServeOutside(t, mux)
}

// serveNames starts a name server that knows outside.example, and returns a resolv.conf with it.
func serveNames(t *testing.T) (path string) {
	t.Helper()
	conn, err := net.ListenPacket("udp", "127.0.0.1:53")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	answer := dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) {
		reply := new(dns.Msg).SetReply(query)
		reply.RecursionAvailable = true
		if q := query.Question[0]; q.Name == "outside.example." && q.Qtype == dns.TypeA {
			header := dns.RR_Header{Name: q.Name, Rrtype: dns.TypeA, Class: dns.ClassINET, Ttl: 600}
			reply.Answer = []dns.RR{&dns.A{Hdr: header, A: net.ParseIP(service.OutsideAddress)}}
		}
		_ = w.WriteMsg(reply) // the client retries
	})
	go func() { _ = dns.ActivateAndServe(nil, conn, answer) }() // until conn is closed
	path = filepath.Join(t.TempDir(), "resolv.conf")
	if err := os.WriteFile(path, []byte("nameserver 127.0.0.1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
