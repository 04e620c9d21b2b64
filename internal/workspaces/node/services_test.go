package node_test

import (
	"os"
	"testing"

	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

func TestOptionalStartThatNeverEndsLosesSudo(t *testing.T) {
	r := newRig(t, options{})
	base := r.prepare()
	asked, answer := r.shared("asked"), r.shared("answer")
	in := session("run touch " + asked + "; until test -s " + answer + "; do sleep 0.02; done; cat " + answer + "; echo agent$((1))")
	in.Session.Start = &nodelink.StartCommands{
		OptionalSeconds: 1,
		Optional: `sudo=$(command -v sudo); echo $$ >` + r.shared("daemon") + `; until test -e ` + asked + `; do echo waiting; sleep 0.02; done
			("$sudo" true || echo "revoked$((1))" $(grep NoNewPrivs /proc/self/status)) >` + answer + `.new; mv ` + answer + `.new ` + answer + `; exec sleep 600`,
	}
	in.Session.Check = &nodelink.Check{Command: "kill -0 $(cat " + r.shared("daemon") + ")", TimeoutSeconds: 600}
	r.converse("session", in)
	r.contains("the thread", r.thread("session"), "has not ended after 1s", "revoked1 NoNewPrivs: 1", "agent1")
	r.respondOnce("POST /check/deliver", `{"run": true}`)
	if got := r.run("deliver", delivery("session", base)).Check; got == nil || got.State != "passed" {
		t.Fatalf("the check did not find the service: %+v", got)
	}
	r.wantDaemonGone()
}

func TestCheckDoesNotRunWithoutItsServices(t *testing.T) {
	r := newRig(t, options{})
	base := r.prepare()
	in := session("write work.txt done")
	in.Session.Start = &nodelink.StartCommands{Command: "sleep 600 & echo $! >" + r.shared("daemon"), TimeoutSeconds: 600}
	in.Session.Check = &nodelink.Check{Command: "true", TimeoutSeconds: 600}
	r.converse("session", in)
	r.crash()
	r.eventually("the service ends", func() bool { _, err := os.Stat("/proc/" + r.read(r.shared("daemon"))); return err != nil })
	delivered := r.run("deliver", delivery("session", base))
	if delivered.Check == nil || delivered.Check.State != "not_run" {
		t.Fatalf("the check after a restart: %+v", delivered.Check)
	}
	r.contains("its reason", delivered.Check.Output, "services")
	r.wantFiles(delivered, "README work.txt")
}

func TestStartThatNeverEndsFailsTheSession(t *testing.T) {
	r := newRig(t, options{})
	r.prepare()
	in := session("say started")
	in.Session.Start = &nodelink.StartCommands{Command: "sleep 600", TimeoutSeconds: 1}
	result := r.run("session", in)
	r.failed(result, "agent_failed", "start_failed")
	r.contains("the error", result.Error.Message, "controller.setup_timeout", "background")
}

func TestServiceThatWritesInTheCheckoutLosesNoWork(t *testing.T) {
	r := newRig(t, options{})
	base := r.prepare()
	in := session("write work.txt done")
	in.Session.Start = &nodelink.StartCommands{
		TimeoutSeconds: 600,
		Command: `while :; do head -c 4M /dev/urandom >bundle.js; sleep 0.01; done &
			while :; do i=$((i + 1)); echo $i >tmp$i; rm -f tmp$((i - 3)); done &`,
	}
	in.Session.Check = &nodelink.Check{Command: "rm bundle.js; until test -e bundle.js; do sleep 0.02; done", TimeoutSeconds: 600}
	r.converse("session", in)
	r.respondOnce("POST /check/deliver", `{"run": true}`)
	if got := r.succeeded(r.run("deliver", delivery("session", base))).Check; got == nil || got.State != "passed" {
		t.Fatalf("the check: %+v", got)
	}
}

func TestExportsOfACommandsScriptAreReported(t *testing.T) {
	r := newRig(t, options{})
	r.prepare()
	check(t, os.WriteFile(r.checkout()+"/db.sh", []byte("export DATABASE_URL=x\n"), 0o644))
	in := session("say started")
	in.Session.Start = &nodelink.StartCommands{Command: "sh ./db.sh; true", TimeoutSeconds: 600}
	r.converse("session", in)
	r.contains("the thread", r.thread("session"), "do not get: DATABASE_URL")
}
