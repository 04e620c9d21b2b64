package enroll_test

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/certs"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/mtls"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/enroll"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/storetest"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
	"github.com/paddock-dev/paddock/test/tier"
)

func sqlite(t *testing.T) string { return storetest.MigratedSQLite(t, service.SQLiteFile(t)) }

func TestHostIdentities(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	for database, dsn := range map[string]func(*testing.T) string{
		"sqlite":  sqlite,
		"mariadb": func(t *testing.T) string { return storetest.MigratedMySQL(t, service.KeptMariaDB) },
	} {
		t.Run(database, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, dsn(t))
			for name, test := range map[string]func(*testing.T, *cluster){
				"tokens": testTokens, "concurrent joins": testConcurrentJoins, "wrong CA": testWrongCA, "only itself": testImpersonation,
				"takeover": testTakeover, "revocation": testRevocation, "removal": testRemoval, "bad requests": testBadRequests,
				"node names": testNodeNames,
			} {
				t.Run(name, func(t *testing.T) { test(t, c) })
			}
		})
	}
}

func testTokens(t *testing.T, c *cluster) {
	token, first := c.token(t, client.JoinTokenRequest{}), c.machine(t, "first")
	must(t, first.join(t, token))
	key := first.file(t, mtls.HostKeyFile)
	if must(t, first.join(t, token)); first.file(t, mtls.HostKeyFile) != key {
		t.Error("a repeated join changed the key")
	}
	second := c.machine(t, "second")
	want(t, "a used token", second.join(t, token), fault.JoinRejected)
	want(t, "an unknown token", second.join(t, config.Secret("pdj1."+strings.Repeat("0", 32)+"."+mtls.PinnedCA(token))), fault.JoinRejected)
	want(t, "another host's token", second.join(t, c.token(t, client.JoinTokenRequest{NodeID: "third"})), fault.JoinRejected)

	old := c.token(t, client.JoinTokenRequest{})
	must(t, c.db.Update(t.Context(), func(tx *store.Tx) error { // this also shows that the row has the digest
		return tx.ExecAll(t.Context(), 1, `UPDATE join_token SET expires_us = ? WHERE sha256 = ?`, tx.Now.UnixMicro()-1e6, mtls.Digest([]byte(old)))
	}))
	if err := second.join(t, old); !errors.Is(err, fault.JoinRejected) || !strings.Contains(err.Error(), "expired") {
		t.Errorf("an expired token: %v", err)
	}
	if left, err := os.ReadDir(config.TLSDir(second.dir)); err != nil || len(left) > 0 {
		t.Errorf("refused joins left %v: %v", left, err)
	}
	must(t, second.join(t, standingToken))
	must(t, c.machine(t, "third").join(t, standingToken))
}

func testConcurrentJoins(t *testing.T, c *cluster) {
	for _, race := range []struct {
		id      func(int) string
		uses    int
		winners int32
		loser   *fault.Code
	}{
		{func(i int) string { return fmt.Sprint("racer", i) }, 2, 2, fault.JoinRejected},
		{func(int) string { return "twin" }, 4, 1, fault.HostIDTaken},
	} {
		token := c.token(t, client.JoinTokenRequest{Uses: race.uses})
		var wg sync.WaitGroup
		var winners atomic.Int32
		for i := range 4 {
			m := c.machine(t, race.id(i))
			wg.Go(func() {
				if err := m.join(t, token); err != nil {
					want(t, m.id, err, race.loser)
				} else {
					winners.Add(1)
				}
			})
		}
		if wg.Wait(); winners.Load() != race.winners {
			t.Errorf("%d joined as %s, want %d", winners.Load(), race.id(0), race.winners)
		}
	}
}

func testWrongCA(t *testing.T, c *cluster) {
	token, m := c.token(t, client.JoinTokenRequest{}), c.machine(t, "careful")
	other := config.Secret(strings.Replace(token.Reveal(), mtls.PinnedCA(token), strings.Repeat("0", 64), 1))
	if err := m.join(t, other); err == nil || !strings.Contains(err.Error(), "was not sent") {
		t.Errorf("a token of another CA: %v", err)
	}
	dir := t.TempDir()
	must(t, mtls.EnsureCA(dir))
	_, err := enroll.Join(t.Context(), enroll.Options{Master: c.masters[0], Token: token, HostID: m.id, DataDir: m.dir, CAFile: dir + "/ca.crt"})
	want(t, "another CA file", err, fault.PeerUnavailable)
	must(t, m.join(t, token))
}

func testImpersonation(t *testing.T, c *cluster) {
	a, ctx := c.joined(t, "a"), t.Context()
	c.joined(t, "b")
	asA := a.client(t)
	must(t, report(t, asA, "a"))
	want(t, "a heartbeat of another host", report(t, asA, "b"), fault.IdentityRejected)
	want(t, "the registration of another host", asA.Register(ctx, registration("b")), fault.IdentityRejected)
	want(t, "the registration of a new id", asA.Register(ctx, registration("new")), fault.IdentityRejected)
	_, err := asA.Route(ctx, "i000000000000000000000000")
	want(t, "a proxy's call", err, fault.IdentityRejected)
	_, err = client.New(c.masters[0], "", client.WithHTTPClient(asA.HTTP)).ListHosts(ctx)
	want(t, "the API", err, fault.Unauthenticated)

	trust, err := client.TrustCA(c.keyring.CAFile())
	must(t, err)
	want(t, "the shared token alone", report(t, roleapi.NewHostClient(c.masters[0], hostToken).WithTLS(trust), "a"), fault.IdentityRejected)

	call := a.serve(t)
	must(t, call("a"))
	if err := call("b"); !errors.Is(err, fault.HostUnreachable) || !strings.Contains(err.Error(), "the server is host a, not host b") {
		t.Errorf("a call of host b at the address of host a: %v", err)
	}
}

func testTakeover(t *testing.T, c *cluster) {
	old, successor := c.joined(t, "taken"), c.machine(t, "taken")
	token := c.token(t, client.JoinTokenRequest{})
	want(t, "an ordinary token", successor.join(t, token), fault.HostIDTaken)
	want(t, "the standing token", successor.join(t, standingToken), fault.HostIDTaken)
	must(t, c.machine(t, "untaken").join(t, token)) // the refusal did not use it up
	must(t, report(t, old.client(t), "taken"))

	must(t, successor.join(t, c.token(t, client.JoinTokenRequest{NodeID: "taken"})))
	must(t, report(t, successor.client(t), "taken"))
	must(t, successor.serve(t)("taken"))
	want(t, "the replaced host's heartbeat", report(t, old.client(t), "taken"), fault.HostRevoked)
	want(t, "a call of the replaced host", old.serve(t)("taken"), fault.HostUnreachable)

	// Neither a copy of its certificate nor a token displaces a host that responds.
	l, live := listen(t), registration("taken")
	successor.serveOn(t, l)
	live.GRPCPort = l.Addr().(*net.TCPAddr).Port
	must(t, successor.client(t).Register(t.Context(), live))
	want(t, "a clone", successor.client(t).Register(t.Context(), registration("taken")), fault.HostIDTaken)
	want(t, "a token for a live host", c.machine(t, "taken").join(t, c.token(t, client.JoinTokenRequest{NodeID: "taken"})), fault.HostIDTaken)
	must(t, report(t, successor.client(t), "taken"))
}

func testRevocation(t *testing.T, c *cluster) {
	m, ctx := c.joined(t, "lost"), t.Context()
	open, call, key := m.client(t), m.serve(t), m.file(t, mtls.HostKeyFile)
	earlier := c.token(t, client.JoinTokenRequest{NodeID: "lost"})
	must(t, report(t, open, "lost"))
	must(t, call("lost"))
	want(t, "readmitting a host in good standing", c.api.ReadmitHost(ctx, "lost"), fault.StateConflict)

	must(t, c.api.RevokeHost(ctx, "lost"))
	want(t, "a heartbeat on an open connection", report(t, open, "lost"), fault.HostRevoked)
	want(t, "a registration", open.Register(ctx, registration("lost")), fault.HostRevoked)
	want(t, "a call on an open connection", call("lost"), fault.HostUnreachable)
	want(t, "the standing token", m.join(t, standingToken), fault.HostRevoked)
	want(t, "a token from before", m.join(t, earlier), fault.JoinRejected)
	if h, err := c.api.GetHost(ctx, "lost"); err != nil || h.Health == "healthy" || h.Reason != "revoked" {
		t.Errorf("the revoked host is %+v: %v", h, err)
	}

	must(t, c.api.ReadmitHost(ctx, "lost"))
	want(t, "the old certificate after readmission", report(t, open, "lost"), fault.HostRevoked)
	if must(t, m.join(t, standingToken)); m.file(t, mtls.HostKeyFile) == key {
		t.Error("the revoked key is in use again")
	}
	must(t, report(t, m.client(t), "lost"))
	want(t, "the old certificate after the new join", report(t, open, "lost"), fault.HostRevoked)
}

func testRemoval(t *testing.T, c *cluster) {
	m := c.joined(t, "removed")
	_, err := c.api.CordonHost(t.Context(), "removed")
	must(t, err)
	must(t, c.api.RemoveHost(t.Context(), "removed", false))
	want(t, "a registration", m.client(t).Register(t.Context(), registration("removed")), fault.HostRevoked)
}

func testBadRequests(t *testing.T, c *cluster) {
	for _, r := range []client.JoinTokenRequest{{TTLSeconds: -1}, {TTLSeconds: 1 << 40}, {Uses: -1}, {NodeID: "a/b"}, {NodeID: "a", Uses: 2}} {
		_, err := c.api.CreateJoinToken(t.Context(), r)
		want(t, fmt.Sprintf("%+v", r), err, fault.InvalidInput)
	}
	want(t, "revoking an unknown host", c.api.RevokeHost(t.Context(), "nobody"), fault.HostUnknown)
	want(t, "a truncated token", c.machine(t, "x").join(t, c.token(t, client.JoinTokenRequest{})[:50]), fault.InvalidInput)

	key, _, err := certs.NewKey()
	must(t, err)
	caller := c.joined(t, "asker").client(t)
	for id, code := range map[string]*fault.Code{"asker": fault.HostRevoked, "unjoined": fault.HostRevoked, "../control": fault.InvalidInput} {
		csr, err := mtls.NewHostRequest(id, key)
		must(t, err)
		_, err = caller.Certificate(t.Context(), roleapi.HostCertificateRequest{CSR: csr})
		want(t, "a new key without a token as "+id, err, code)
	}
	_, err = caller.Certificate(t.Context(), roleapi.HostCertificateRequest{CSR: "text", Token: standingToken})
	want(t, "a malformed request", err, fault.InvalidInput)
}

func TestRenewer(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := newCluster(t, sqlite(t))
	renewer := func(m machine, token config.Secret) (*enroll.Renewer, *mtls.Keyring, error) {
		cfg, k := config.Default(), m.keyring(t)
		cfg.DataDir, cfg.Master.Addr, cfg.Cubelet.NodeID, cfg.TLS.JoinToken = m.dir, c.masters[0], m.id, token
		r, err := enroll.NewRenewer(cfg, k, discardLog)
		if err == nil {
			r.Interval, r.Now = 10*time.Millisecond, c.now
		}
		return r, k, err
	}
	m := c.machine(t, "h")
	_, _, err := renewer(m, "")
	want(t, "no certificate and no token", err, fault.BadConfig)
	_, _, err = renewer(m, standingToken)
	want(t, "no way to know the CA", err, fault.BadConfig)

	token := c.token(t, client.JoinTokenRequest{})
	r, k, err := renewer(m, token)
	must(t, err)
	run(t, r)
	validFor := func(d time.Duration) func() bool {
		return func() bool {
			own, err := k.Certificate()
			return err == nil && own.Leaf.NotAfter.After(c.now().Add(d))
		}
	}
	const day = 24 * time.Hour
	testkit.Eventually(t, "the first certificate", validFor(29*day))
	for _, ahead := range []time.Duration{16 * day, 100 * day} { // past half its lifetime, then long expired
		c.ahead.Store(int64(ahead))
		testkit.Eventually(t, "a renewal", validFor(29*day))
		must(t, roleapi.NewHostClient(c.masters[1], "").WithTLS(k.ClientTLS()).Register(t.Context(), registration("h")))
	}

	late, _, err := renewer(c.machine(t, "late"), token)
	must(t, err)
	late.Now = c.now
	want(t, "a first join with a used token", late.Run(t.Context()), fault.JoinRejected)
}

func TestReadToken(t *testing.T) {
	if token, err := enroll.ReadToken("", "-", strings.NewReader("\ufeffsecret\r\n")); err != nil || token != "secret" {
		t.Errorf("from standard input: %q, %v", token.Reveal(), err)
	}
	for _, bad := range [][2]string{{"", ""}, {"secret", "-"}, {"", t.TempDir()}} {
		_, err := enroll.ReadToken(bad[0], bad[1], nil)
		want(t, fmt.Sprint(bad), err, fault.InvalidInput)
	}
}
