package egressproxy

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/paddock-dev/paddock/test/testkit"
)

func TestBadOptionsAreRejectedWithoutQuotingThem(t *testing.T) {
	for _, o := range []Options{{Upstream: "socks5://u:hidden@proxy.test"}, {Upstream: "http://u:hidden%@proxy.test"}, {Upstream: "proxy.test:80"}, {ExtraRoots: []byte("hidden")}} {
		if _, err := New(o); err == nil || strings.Contains(err.Error(), "hidden") {
			t.Errorf("%q: %v", o.Upstream, err)
		}
	}
}

func TestTheProcessStartsOnDemandWithoutPrivileges(t *testing.T) {
	t.Setenv("CUBELET_CREDENTIAL", token)
	w := newWorld(t)
	check(t, w.Remove(t.Context(), "unknown"))
	if check(t, w.Flush(t.Context())); w.PID() != 0 {
		t.Fatal("it started without a sandbox")
	}
	w.sandbox(usualPolicy())
	dir, all := fmt.Sprintf("/proc/%d/", w.PID()), ""
	for _, name := range []string{"status", "limits", "environ", "cmdline"} {
		text, err := os.ReadFile(dir + name)
		check(t, err)
		all += strings.Join(strings.Fields(string(text)), " ")
	}
	for _, want := range []string{"Uid: 65534 65534 65534 65534", "Gid: 65532 65532 65532 65532", "CapPrm: 0000000000000000", "NoNewPrivs: 1", "core file size 0 0"} {
		if !strings.Contains(all, want) {
			t.Errorf("no %q in %s", want, all)
		}
	}
	memory, err := os.Stat(dir + "mem")
	if check(t, err); memory.Sys().(*syscall.Stat_t).Uid != 0 || strings.Contains(all, token) {
		t.Error("the process is dumpable, or has the cubelet's environment")
	}
}

func TestTheProcessEndsWithItsParent(t *testing.T) {
	p, err := startProcess()
	check(t, err)
	defer p.kill()
	check(t, p.commands.Close())
	check(t, p.cmd.Wait())
}

func TestTrafficStopsWithTheProcessAndResumesWithItsSecrets(t *testing.T) {
	w := newWorld(t)
	w.mux.HandleFunc("/ws", serveWebSocket)
	b := w.sandbox(usualPolicy())
	ping := b.webSocket("wss://cdn.test/ws")
	b.set("rotated")
	pid := w.PID()
	check(t, syscall.Kill(pid, syscall.SIGKILL))
	testkit.Eventually(t, "the restart", func() bool { now := w.PID(); return now != pid && now != 0 })
	if got := ping(); got != "closed" {
		t.Errorf("the connection survived: %q", got)
	}
	b.want("GET https://api.test/", "rotated")
	check(t, syscall.Kill(w.PID(), syscall.SIGKILL))
	w.sandbox(usualPolicy()).want("GET https://api.test/", token)
}

func TestAConnectionWaitsForTheAuthority(t *testing.T) {
	w := newWorld(t)
	b := w.sandbox(usualPolicy())
	b.CAKey = nil
	b.set("")
	result := make(chan string)
	go func() { result <- fetch(b.http1, "GET https://api.test/") }()
	b.want("GET https://cdn.test/", "cdn.test/")
	b.CAKey = w.tenant.key
	b.set(token)
	if got := <-result; !strings.HasSuffix(got, token) {
		t.Error(got)
	}
}

func TestRotationAndDeletionReachOpenConnections(t *testing.T) {
	w := newWorld(t)
	w.mux.HandleFunc("/ws", serveWebSocket)
	b := w.sandbox(usualPolicy())
	injected, passed := b.webSocket("wss://old.api.test/ws"), b.webSocket("wss://cdn.test/ws")
	b.want("GET https://api.test/", token)
	b.set("rotated")
	b.want("GET https://api.test/", "rotated")
	if e := w.logged("api.test", ""); e.Connections != 2 || injected() != token {
		t.Errorf("the rotation closed a connection: %+v", e)
	}
	b.set("")
	b.want("GET https://api.test/", "403 Paddock's egress proxy: api.test: "+errSecret.reason)
	testkit.Eventually(t, "the end of the stream that the secret opened", func() bool { return injected() == "closed" })
	if passed() == "closed" {
		t.Error("the deletion closed an unrelated connection")
	}
}

func TestPolicyChangesCloseOnlyWhatTheyAffect(t *testing.T) {
	w := newWorld(t)
	w.mux.HandleFunc("/ws", serveWebSocket)
	policy := usualPolicy()
	policy.Inject = policy.Inject[:1]
	b := w.sandbox(policy)
	kept, gainsRule := b.webSocket("wss://api.test/ws"), b.webSocket("wss://old.api.test/ws")
	secure, plain := b.webSocket("wss://cdn.test/ws"), b.webSocket("ws://cdn.test/ws")
	b.Policy = usualPolicy()
	b.Policy.AllowNames = b.Policy.AllowNames[1:]
	b.set(token)
	if got := fmt.Sprintln(kept(), gainsRule(), secure(), plain()); got != token+" closed closed closed\n" {
		t.Error(got)
	}
	if b.remove(); kept() != "closed" {
		t.Error("a connection outlived its sandbox")
	}
}

func TestAStreamEndsWhenAnotherRuleTakesOverItsHeader(t *testing.T) {
	w := newWorld(t)
	w.mux.HandleFunc("/ws", serveWebSocket)
	b := w.sandbox(usualPolicy())
	ping := b.webSocket("wss://api.test/ws")
	b.Policy = usualPolicy()
	b.Policy.Inject[0].Value = "${secrets.weaker}"
	b.set("weaker")
	testkit.Eventually(t, "the end of the stream", func() bool { return ping() == "closed" })
}
