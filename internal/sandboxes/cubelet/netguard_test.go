package cubelet_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/networktest"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/test/testkit"
)

func TestHostRecoversFromAFlushedRuleset(t *testing.T) {
	if !networktest.Isolated(t) {
		return
	}
	newExternalNetwork(t)
	nft, err := exec.LookPath("nft")
	check(t, err)
	flush := func() { check(t, exec.CommandContext(t.Context(), nft, "flush", "ruleset").Run()) }
	master := &fakeMaster{tokens: map[string]bool{}}
	f := newFixture(t).reportingTo(master).open().withImage()
	reportsReady := func(ready bool, reason string) {
		t.Helper()
		testkit.Eventually(t, "the report", func() (done bool) {
			master.locked(func() { done = master.last.Ready == ready && strings.Contains(master.last.Reason, reason) })
			return done
		})
	}
	online := func() string {
		r := request()
		r.Egress = &hostpb.Egress{Internet: true}
		return f.create(r).GetSandboxId()
	}
	connects := func(id string) {
		t.Helper()
		if got := f.exec(id, "probe", "dial", externalIP+externalPort); got.out != "connected\n" {
			t.Errorf("%+v", got)
		}
	}
	first := online()
	flush()
	second := online()
	connects(first)
	connects(second)

	path := os.Getenv("PATH")
	t.Setenv("PATH", t.TempDir()) // without nft, no restore succeeds
	flush()
	reportsReady(false, "nftables")
	f.mustRejectCreate(request(), fault.NetworkRulesLost)
	f.delete(second)
	t.Setenv("PATH", path)
	reportsReady(true, "")
	connects(first)
}
