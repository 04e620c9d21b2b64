package node_test

import (
	"io"
	"net/http"
	"os"
	"testing"

	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

// respondOnce makes the gateway answer the next matching request with body.
func (r *rig) respondOnce(match, body string) {
	r.gateway.once(match, func(w http.ResponseWriter, _ *http.Request, _ http.HandlerFunc) { _, _ = io.WriteString(w, body) })
}

// startCheck runs a session with a check, and returns once its delivery has started that.
func (r *rig) startCheck(id, base, command string) {
	r.Helper()
	in := session("write work.txt " + id)
	in.Session.Check = &nodelink.Check{Command: "touch " + r.shared(id) + "\n" + command, TimeoutSeconds: 600}
	r.converse(id, in)
	r.respondOnce("POST /check/deliver-"+id, `{"run": true}`)
	r.start("deliver-"+id, delivery(id, base))
	r.eventually("the check starts", func() bool { _, err := os.Stat(r.shared(id)); return err == nil })
}

func TestCheckOutlivesTheLinkButNotTheNode(t *testing.T) {
	r := newRig(t, options{})
	base := r.prepare()
	r.startCheck("killed", base, "until test -e "+r.shared("go")+"; do sleep 0.02; done; echo last words; kill -KILL $$")
	r.gateway.cutLink()
	check(t, os.WriteFile(r.shared("go"), nil, 0o644))
	if got := r.result("deliver-killed").Check; got == nil || got.State != "failed" || got.ExitCode != 137 || got.Output != "last words" {
		t.Fatalf("the result of a check that was killed: %+v", got)
	}
	r.connectGateway()

	r.startCheck("restarted", base, "rm -rf .git; echo $$ >"+r.shared("daemon")+"; touch "+r.shared("removed")+"; exec sleep 600")
	r.eventually("the check has removed the repository", func() bool { _, err := os.Stat(r.shared("removed")); return err == nil })
	r.crash()
	delivered := r.result("deliver-restarted")
	if got := delivered.Check; got == nil || got.State != "not_run" {
		t.Fatalf("the result after a restart: %+v", got)
	}
	r.wantFiles(delivered, "README work.txt")
	r.wantDaemonGone()
}
