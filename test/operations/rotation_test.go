package operations

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/atomicfile"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/mtls"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

// The roles restart one at a time, and every call between them must work in each mix of settings.
func TestTokensRotateRoleByRole(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	tokens := func(own, alternate string) []string {
		var env []string
		for name, value := range map[string]string{
			"PADDOCK_HOST_TOKEN": own, "CUBE_TEMPLATE_CALLBACK_TOKEN": own, "PADDOCK_ALTERNATE_HOST_TOKEN": alternate, "PADDOCK_ALTERNATE_CALLBACK_TOKEN": alternate,
		} {
			if value != "" {
				value += map[bool]string{true: "-host-0123456789", false: "-callback-0123456789"}[strings.Contains(name, "HOST")]
			}
			env = append(env, name+"="+value)
		}
		return env
	}
	c := cluster.Start(t, cluster.Options{Roles: cluster.SandboxRoles, Env: tokens("old", "")})
	registry, builds := c.Registry, 0
	use := func() {
		builds++
		alias := fmt.Sprint("box", builds)
		c.AddTemplate(alias, service.BusyboxImage(t, registry), "--writable-layer-size", fmt.Sprint(32+builds, "Mi"))
		c.Must("sandbox", "delete", strings.TrimSpace(c.Must("sandbox", "create", alias)))
	}
	for _, step := range [][]string{tokens("old", "new"), tokens("new", "old"), tokens("new", "")} {
		c.Setenv(step...)
		for _, role := range cluster.SandboxRoles {
			c.Stop(role)
			c.WaitStarted(c.Launch(role))
			if c.WaitReady(); role != "cubelet" { // after it, all have the same settings
				use()
			}
		}
	}
	for _, role := range cluster.SandboxRoles {
		if log, err := os.ReadFile(filepath.Join(c.Dir, role+".log")); err != nil || strings.Contains(string(log), "token_rejected") {
			t.Errorf("%s saw a rejected token (%v)", role, err)
		}
	}
	err := roleapi.NewHostClient("http://"+c.Getenv("PADDOCK_MASTER_LISTEN"), "old-host-0123456789").Report(t.Context(), "any", roleapi.HostStatusRequest{})
	if !strings.Contains(fmt.Sprint(err), "token_rejected") {
		t.Errorf("the old token after the rotation: %v", err)
	}
}

// No process restarts.
func TestAJoinedHostFollowsAReplacedCA(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	c := cluster.Prepare(t, cluster.Options{Roles: []string{"master"}, TLS: true})
	read := func(elem ...string) string {
		text, err := os.ReadFile(filepath.Join(elem...))
		c.Check(err)
		return string(text)
	}
	masterDir, hostData, nextDir := config.TLSDir(c.DataDir), filepath.Join(c.Dir, "joined"), t.TempDir()
	c.Check(mtls.EnsureCA(nextDir))
	old, next := read(masterDir, mtls.CAFile), read(nextDir, mtls.CAFile)
	c.WaitStarted(c.Launch("master"))

	address := "https://" + c.Getenv("PADDOCK_MASTER_LISTEN")
	token, err := c.Master.CreateJoinToken(t.Context(), client.JoinTokenRequest{})
	c.Check(err)
	joiner := c.For(t)
	joiner.Setenv("PADDOCK_DATA_DIR="+hostData, "PADDOCK_NODE_ID=joined", "CUBE_MASTER_ADDR="+address)
	join := joiner.Command("host", "join", address, "--token-file", "-")
	join.Stdin = strings.NewReader(token.Token)
	if r := joiner.Exec(join); r.Code != 0 {
		t.Fatal(r.Stderr)
	}
	joiner.WaitStarted(joiner.Spawn("cubelet", "cubelet"))
	c.WaitReady()

	// A copy of the host's first certificate keeps its connection open.
	copied := t.TempDir()
	for _, name := range []string{mtls.CAFile, mtls.HostCertFile, mtls.HostKeyFile} {
		c.Check(os.WriteFile(filepath.Join(copied, name), []byte(read(config.TLSDir(hostData), name)), 0o600))
	}
	c.Check(os.WriteFile(filepath.Join(copied, mtls.CAFile), []byte(old+next), 0o600))
	keys, err := mtls.Open(mtls.Options{Config: config.TLS{Enabled: true}, Dir: copied, HostID: "joined"})
	c.Check(err)
	stale := roleapi.NewHostClient(address, "").WithTLS(keys.ClientTLS())
	defer stale.HTTP.CloseIdleConnections()
	admitted := func() bool { // it is another machine, which only an admitted caller is told
		return errors.Is(stale.Report(t.Context(), "joined", roleapi.HostStatusRequest{}), fault.HostUnknown)
	}

	install := func(bundle string, signer string) {
		c.Check(atomicfile.Replace(filepath.Join(masterDir, mtls.CAFile), []byte(bundle)))
		if signer == next {
			c.Check(atomicfile.Replace(filepath.Join(masterDir, mtls.CAKeyFile), []byte(read(nextDir, mtls.CAKeyFile))))
		}
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM([]byte(signer))
		c.Eventually("the host to follow", func() bool {
			block, _ := pem.Decode([]byte(read(config.TLSDir(hostData), mtls.HostCertFile)))
			own, err := x509.ParseCertificate(block.Bytes)
			c.Check(err)
			_, err = own.Verify(x509.VerifyOptions{Roots: roots})
			return err == nil && read(config.TLSDir(hostData), mtls.CAFile) == bundle
		})
	}
	install(old+next, old)
	install(next+old, next)
	if !admitted() {
		t.Error("a certificate of the old CA was refused while that is trusted")
	}
	install(next, next)
	if admitted() {
		t.Error("a connection with a certificate of the removed CA is still served")
	}
	c.Eventually("a call from the master to the host", func() bool { return c.Try("host", "quarantine", "list", "joined").Code == 0 })
	since := time.Now()
	trust, err := client.TrustCA(filepath.Join(nextDir, mtls.CAFile))
	c.Check(err)
	api := client.New(address, c.APIKey, client.WithTLSConfig(trust))
	c.Eventually("another heartbeat", func() bool {
		h, err := api.GetHost(t.Context(), "joined")
		c.Check(err)
		at, err := time.Parse(time.RFC3339, h.HeartbeatAt)
		return err == nil && at.After(since)
	})
}
