package node_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/platform/textfile/textfiletest"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

// threadWithScripts runs a session with setup in a repository that has the files, and returns its thread.
func threadWithScripts(r *rig, files map[string]string, prompt string) string {
	for name, text := range files {
		check(r.T, os.MkdirAll(filepath.Dir(filepath.Join(r.gateway.origin, name)), 0o755))
		r.gateway.commit(r.T, name, text)
	}
	r.prepare()
	for range 2 { // setup begins and ends
		r.respondOnce("POST "+nodelink.GatewaySetup+"session", "{}")
	}
	in := session(prompt)
	in.Session.Setup = &nodelink.Setup{TimeoutSeconds: 600}
	r.converse("session", in)
	return r.thread("session")
}

func TestMisnamedScriptsAreReportedAndNotRun(t *testing.T) {
	r := newRig(t, options{})
	const script = `echo A=ran >>"$PADDOCK_ENV"`
	thread := threadWithScripts(r, map[string]string{
		".paddock/Setup.sh": script, ".paddock/start.sh.txt": script, ".Paddock/start.sh": script, ".paddock/stop.sh": script,
	}, "run echo got[$A]")
	r.contains("the thread", thread, ".paddock/Setup.sh", ".paddock/start.sh.txt", ".Paddock/start.sh", "got[]")
	if strings.Contains(thread, "stop.sh") {
		t.Errorf("an unrelated script is reported:\n%s", thread)
	}
}

func TestScriptsRunInEveryEncoding(t *testing.T) {
	for name, setup := range textfiletest.Forms("#!/bin/sh\necho A=café >>\"$PADDOCK_ENV\"\n") {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, options{})
			thread := threadWithScripts(r, map[string]string{
				".paddock/setup.sh": setup, ".paddock/Setup.sh": "false", "vars": "\ufeffB=2\r\n",
				".paddock/start.sh": textfiletest.Forms("cat vars >>\"$PADDOCK_ENV\"\n")[name],
			}, "run echo got[$A,$B]")
			r.contains("the thread", thread, "got[café,2]")
			if strings.Contains(thread, "Setup.sh") {
				t.Errorf("a file beside the real script is reported:\n%s", thread)
			}
		})
	}
}

func TestQuotedValuesAndWindowsScriptsAreReported(t *testing.T) {
	r := newRig(t, options{})
	thread := threadWithScripts(r, map[string]string{
		".paddock/setup.sh": `echo "TOKEN='hunter$((1+1))'" >>"$PADDOCK_ENV"; echo 'JSON={"a":"b"}' >>"$PADDOCK_ENV"`,
		".paddock/start.sh": `sh "$(dirname "$0")/db.sh"; : python3 ./manage.py`, "manage.py": "#!/usr/bin/python3\r\n", ".paddock/db.sh": ". ./lib.sh\n", "lib.sh": "PORT=1\r\n",
	}, "run echo got[${#TOKEN}]")
	r.contains("the thread", thread, "got[9]", "lib.sh has CRLF line ends")
	if strings.Count(thread, "quotes are a part of the value of TOKEN.") != 1 || strings.Contains(thread, "hunter2") || strings.Contains(thread, "db.sh has") || strings.Contains(thread, "manage.py has") {
		t.Errorf("want one note about TOKEN without its value, and none about db.sh or manage.py:\n%s", thread)
	}
}
