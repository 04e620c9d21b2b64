package harnesses_test

import (
	"compress/gzip"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/miekg/dns"

	"github.com/paddock-dev/paddock/test/harnesses/rig"
	"github.com/paddock-dev/paddock/test/ociimage"
	"github.com/paddock-dev/paddock/test/service"
)

// startWithoutDocker is a backend for tasks without services. Its sandboxes resolve allowed.test to the outside server.
func startWithoutDocker(t *testing.T) backend {
	needHarnesses(t)
	s := start(t, "PADDOCK_RESOLV_CONF="+serveName(t, "allowed.test."))
	path := "PATH=" + s.Bin + ":/usr/bin:/bin" // An interactive start uses the CLI.
	return backend{server: s, env: []string{service.PythonSDK(t), path, "PADDOCK_DATA_DIR=" + s.DataDir, "PYTHONDONTWRITEBYTECODE=1"}}
}

// serveName runs a name server on loopback, and returns the path of a resolv.conf that names it.
func serveName(t *testing.T, name string) string {
	conn, err := net.ListenPacket("udp", "127.0.0.1:53")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	answer := dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) {
		reply := new(dns.Msg).SetReply(query)
		reply.RecursionAvailable = true
		if q := query.Question[0]; q.Name == name && q.Qtype == dns.TypeA {
			header := dns.RR_Header{Name: name, Rrtype: dns.TypeA, Class: dns.ClassINET, Ttl: 600}
			reply.Answer = []dns.RR{&dns.A{Hdr: header, A: net.ParseIP(service.OutsideAddress)}}
		}
		_ = w.WriteMsg(reply) // The client asks again.
	})
	go func() { _ = dns.ActivateAndServe(nil, conn, answer) }() // It ends when conn is closed.
	path := filepath.Join(t.TempDir(), "resolv.conf")
	if err := os.WriteFile(path, []byte("nameserver 127.0.0.1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// runWithHarbor runs a script of this directory with the base image as its first argument.
func (b backend) runWithHarbor(t *testing.T, script string, args ...string) {
	path, err := filepath.Abs(script)
	b.For(t).Check(err)
	check(t, b.onPaddock(t, t.TempDir(), "common", "python", append([]string{path, b.image}, args...)...))
}

// TestHarborTrials interferes with single trials of Paddock's backend.
func TestHarborTrials(t *testing.T) {
	b := startWithoutDocker(t)
	// Whichever of Harbor's calls a fault precedes, the trial gets the right score or an error.
	t.Run("faults", func(t *testing.T) { b.runWithHarbor(t, "with_harbor_faults.py", "1", "0") })
	t.Run("checks", b.checkTrials)
	b.checkNoSandboxes(t)
	t.Run("private-build", b.checkInterruptedPrivateBuild) // The sandbox of a killed build remains until it expires.
}

func (b backend) checkTrials(t *testing.T) {
	for tag, file := range map[string]string{"healthy": "/ready", "unhealthy": "/never"} {
		config := v1.Config{
			Env: []string{rig.Path}, Entrypoint: []string{"sh", "-c", "sleep 7; : >/ready; exec sleep 1d"}, // longer than any head start
			Healthcheck: &v1.HealthConfig{Test: []string{"CMD-SHELL", "test -e " + file}, Interval: time.Second, Retries: 20},
		}
		image := b.image[:strings.LastIndex(b.image, ":")+1] + tag
		b.For(t).Check(ociimage.Push(t.Context(), image, ociimage.File(service.Downloaded(t, "harness-image.sh")), gzip.NoCompression, config))
	}
	// The checks of a group run at the same time. Those that change variables or hold a builder run alone.
	for _, group := range []string{
		"head_start health_check times ignored_settings links large_downloads blocked_connections ports_of_a_name agent_timeouts",
		"slow_build",
		"interactive_start",
		"driver",
	} {
		b.runWithHarbor(t, "with_harbor_trials.py", strings.Fields(group)...)
	}
}
