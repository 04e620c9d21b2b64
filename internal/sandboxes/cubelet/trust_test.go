package cubelet_test

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
)

// A program in a startup checkpoint has read its roots already, so a sandbox with rules takes a warm
// sandbox instead.
func TestSandboxWithRulesGetsTheCABeforeItsStartCommand(t *testing.T) {
	t.Parallel()
	ca := service.NewCertificate(t)
	certificate, err := os.ReadFile(ca.File)
	check(t, err)
	key, err := os.ReadFile(ca.KeyFile)
	check(t, err)
	server := func() *hostpb.CreateSandboxRequest {
		r := request()
		r.Command, r.Probe, r.CheckpointTerms = []string{"/bin/probe", "serve", ":7000"}, tcp(newProbe(time.Minute), 7000), &hostpb.CheckpointTerms{}
		return r
	}
	f := newFixture(t).withWarmPool(1).open().withImage()
	f.delete(f.create(server()).GetSandboxId())
	testkit.Eventually(t, "a checkpoint", func() bool { return f.cube.StartCheckpoints() == 1 })
	f.awaitWarm(1)

	r := server()
	r.AccessToken = "token"
	r.Egress = &hostpb.Egress{AllowNames: []string{"one.test"}, Inject: []*hostpb.InjectRule{{Domain: "one.test", Header: "Authorization", Value: "${secrets.key}"}}}
	r.Secrets = &hostpb.EgressSecrets{Version: 1, CaCert: certificate, CaKey: key}
	s, id := f.create(r), r.GetSandboxId()
	if !wasWarm(s) || f.cube.FromCheckpoint(id) {
		t.Errorf("not from the warm pool: %v", s.GetStepUs())
	}
	const path = "/usr/local/share/ca-certificates/paddock.crt"
	if got := f.exec(id, "probe", "cat", path); got.out != string(certificate) {
		t.Errorf("%s: %+v", path, got)
	}
	if env := f.exec(id, "probe", "env").out; !strings.Contains(env, "NODE_EXTRA_CA_CERTS="+path) {
		t.Errorf("environment: %s", env)
	}

	release := f.cube.HoldOperations(id)
	r.Secrets.Version++
	_, err = f.host.UpdateSandbox(f.ctx(), &hostpb.UpdateSandboxRequest{SandboxId: id, Egress: r.GetEgress(), Secrets: r.GetSecrets(), AccessToken: r.GetAccessToken()})
	if release(); err != nil {
		t.Errorf("a rotation during another operation: %v", err)
	}
	f.delete(id)
}
