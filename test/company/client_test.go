package company

import (
	"crypto/rand"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/egress/rig"
	"github.com/paddock-dev/paddock/test/service"
)

// relay forwards the connections to one address to another.
func relay(t *testing.T, from, to string) {
	l, err := net.Listen("tcp", from)
	check(t, err)
	t.Cleanup(func() { check(t, l.Close()) })
	go func() {
		for near, err := l.Accept(); err == nil; near, err = l.Accept() {
			if far, err := net.Dial("tcp", to); err == nil {
				go service.Splice(near, far)
			}
		}
	}()
}

// This follows "Connect through a proxy" in docs/guides/client.md.
func TestAClientBehindSquid(t *testing.T) {
	if os.Getenv("TEST_REAL") == "" {
		t.Skip("needs Squid: run make test-all TESTS=test/company")
	}
	const host = "10.9.0.1" // this machine's address in Squid's network
	name := site("uninspected-master")
	squid := rig.NewInternet(t).StartSquid(rig.SquidOptions{Hosts: map[string]string{name: host}, Allowed: []string{name}, Rules: "acl SSL_ports port 8089"})
	c := cluster.New(t, cluster.Options{})
	relay(t, host+":8089", c.Getenv("PADDOCK_MASTER_LISTEN"))
	try := func(proxy, address, stdin string, args ...string) cluster.Result {
		cmd := c.Command(append([]string{"--address", address}, args...)...)
		cmd.Env, cmd.Stdin = append(cmd.Env, "PADDOCK_CLIENT_PROXY="+proxy), strings.NewReader(stdin)
		return c.Exec(cmd)
	}
	must := func(stdin string, args ...string) string {
		t.Helper()
		r := try(squid.URL, "http://"+name+":8089", stdin, args...)
		if r.Code != 0 {
			t.Fatalf("%+v", r)
		}
		return strings.TrimSpace(r.Stdout)
	}
	id, large := must("", "sandbox", "create", cluster.Template), strings.Repeat(rand.Text(), 200_000)
	must(large, "sandbox", "cp", "-", id+":/tmp/large")
	if must("", "sandbox", "cp", id+":/tmp/large", "-") != large || must(large, "sandbox", "exec", "-i", id, "--", "cat") != large {
		t.Error("the data changed on its way")
	}
	must("", "sandbox", "pause", id)
	must("", "sandbox", "resume", id)

	wrongUser, command := strings.Replace(squid.URL, "paddock:", "nobody:", 1), "sandbox exec "+id+" true"
	for _, refusal := range []struct{ proxy, address, line, want string }{
		{wrongUser, "http://" + name + ":8089", "sandbox list", "answered 407"},
		{wrongUser, "http://" + name + ":8089", command, "answered 407"},
		{squid.URL, "http://" + site("denied") + ":8089", "sandbox list", "answered 403 Forbidden (ERR_ACCESS_DENIED)"},
		{squid.URL, "http://" + name + ":8091", "sandbox list", "answered 503 Service Unavailable (ERR_CONNECT_FAIL)"},
		// This Squid inspects TLS, so it accepts every CONNECT, and then refuses inside the tunnel or closes it.
		{squid.URL, "https://" + site("denied"), "sandbox list --ca-file " + squid.CAFile, "answered 403 Forbidden (ERR_ACCESS_DENIED)"},
		{squid.URL, "http://" + name + ":8090", command, "allows CONNECT to " + name + ":8090"},
	} {
		r := try(refusal.proxy, refusal.address, "", strings.Fields(refusal.line)...)
		if r.Code == 0 || !strings.Contains(r.Stderr, refusal.want) || strings.Contains(r.Stderr, squid.Password[:20]) {
			t.Errorf("want %q: %+v", refusal.want, r)
		}
	}
	must("", "sandbox", "delete", id)
}
