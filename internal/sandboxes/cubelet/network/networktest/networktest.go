// Package networktest provides isolated network namespaces and a DNS server for tests.
package networktest

import (
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/miekg/dns"
	"github.com/vishvananda/netlink"

	"github.com/paddock-dev/paddock/test/testkit"
	"github.com/paddock-dev/paddock/test/tier"
)

const isolatedEnv = "PADDOCK_TEST_ISOLATED"

// Isolated re-executes the calling top-level test in a new network namespace, and returns true in that
// child process. In the parent it reports the child's failure and returns false; the caller should then
// return. It marks the test as a parallel integration test.
func Isolated(t *testing.T) bool {
	t.Helper()
	if os.Getenv(isolatedEnv) == t.Name() {
		lo, err := netlink.LinkByName("lo")
		must(t, err)
		must(t, netlink.LinkSetUp(lo))
		return true
	}
	tier.Integration(t)
	t.Parallel()
	self, err := os.Executable()
	must(t, err)
	c := exec.CommandContext(t.Context(), self, "-test.run=^"+t.Name()+"$", "-test.v", "-test.timeout=10m")
	c.Env = append(os.Environ(), isolatedEnv+"="+t.Name())
	c.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	if out, err := c.CombinedOutput(); err != nil || !strings.Contains(string(out), "--- PASS: "+t.Name()) {
		t.Errorf("%v\n%s", err, out)
	}
	return false
}

var must = testkit.Must

// NameServer is a DNS server for UDP and TCP that serves configured records and records its queries.
type NameServer struct {
	t       *testing.T
	mu      sync.Mutex
	answers map[string][]dns.RR
	queries []*dns.Msg
	before  func() (rcode int)
}

// NewNameServer listens on port 53 of ip, in the calling thread's namespace,
// until the test ends.
func NewNameServer(t *testing.T, ip string) *NameServer {
	t.Helper()
	s := &NameServer{t: t, answers: map[string][]dns.RR{}}
	var config net.ListenConfig
	udp, err := config.ListenPacket(t.Context(), "udp4", ip+":53")
	must(t, err)
	tcp, err := config.Listen(t.Context(), "tcp4", ip+":53")
	must(t, err)
	for _, server := range []*dns.Server{{PacketConn: udp}, {Listener: tcp}} {
		started, ended := make(chan struct{}), make(chan error, 1)
		server.Handler, server.NotifyStartedFunc = dns.HandlerFunc(s.serve), func() { close(started) }
		go func() { ended <- server.ActivateAndServe() }()
		select {
		case <-started:
		case err := <-ended:
			t.Fatal(err)
		}
		t.Cleanup(func() { must(t, server.Shutdown()); <-ended })
	}
	return s
}

// Set sets the answer for name. The records are zone file lines in which @ stands for name.
func (s *NameServer) Set(name string, records ...string) {
	s.t.Helper()
	all := make([]dns.RR, len(records))
	for i, line := range records {
		var err error
		all[i], err = dns.NewRR(strings.ReplaceAll(line, "@", name+"."))
		must(s.t, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.answers[name+"."] = all
}

// Before sets a hook that runs before each response, to delay it or set its rcode.
func (s *NameServer) Before(hook func() (rcode int)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.before = hook
}

// Queries returns the queries received so far.
func (s *NameServer) Queries() []*dns.Msg {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.queries)
}

func (s *NameServer) serve(w dns.ResponseWriter, query *dns.Msg) {
	reply := new(dns.Msg).SetReply(query)
	s.mu.Lock()
	s.queries = append(s.queries, query)
	for _, r := range s.answers[query.Question[0].Name] {
		reply.Answer = append(reply.Answer, dns.Copy(r))
	}
	hook := s.before
	s.mu.Unlock()
	if hook != nil {
		reply.Rcode = hook()
	} else if reply.Answer == nil {
		reply.Rcode = dns.RcodeNameError
	}
	if w.LocalAddr().Network() == "udp" {
		reply.Truncate(dns.MinMsgSize)
	}
	_ = w.WriteMsg(reply) // the client sees a timeout
}
