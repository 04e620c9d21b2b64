package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/scriptagent"
)

// task leaves an uncommitted change, as most agents do.
const task = "write fix.txt fixed\nsay done"

// measureDirect alternates runs with the same work done through the sandbox API. Each starts with a
// full pool and no other sandbox, and neither is timed while its sandbox is removed.
func measureDirect(r *rig) {
	agent, err := os.ReadFile(filepath.Join(scriptagent.Build(r.tb), scriptagent.Command))
	r.Check(err)
	sides := []func() time.Duration{r.timeRun, func() time.Duration { return r.timeDirect(agent) }}
	var took [2][]time.Duration
	for round := range 1 + r.rounds { // the first fills the caches
		for _, side := range []int{round % 2, 1 - round%2} {
			r.awaitPool()
			const warmStarts = `paddock_sandbox_starts_total{how="warm"}`
			before := r.cubeletMetric(warmStarts)
			d := sides[side]()
			if round == 0 {
				continue
			}
			if took[side] = append(took[side], d); r.cubeletMetric(warmStarts) != before+1 {
				r.tb.Fatal("a sandbox did not come from the warm pool")
			}
		}
	}
	r.report("runs.vs_direct", bench.P50(took[0])/bench.P50(took[1]), "x", r.rounds, "the next figure over its peer; bound 2")
	r.median("runs.submit_to_revision_ms", took[0], "until a following client knows that the Revision is stored; a repository of one file")
	r.median("runs.direct_ms", took[1], "peer: create a warm sandbox, copy repository and agent into it, and exec clone, agent and bundle")
}

func (r *rig) timeRun() time.Duration {
	began := time.Now()
	run := r.awaitRevision(r.submit(task, false))
	took := time.Since(began)
	r.WaitDone(run.ID)
	return took
}

func (r *rig) timeDirect(agent []byte) time.Duration {
	ctx, began := r.tb.Context(), time.Now()
	box, err := r.Master.CreateSandbox(ctx, client.SandboxCreateRequest{
		TemplateID: cluster.Template, Secure: new(true), Containers: []client.Container{{Resources: &client.ResourceSpec{
			CPU: r.Getenv("PADDOCK_CONTROLLER_CPU_MILLIS") + "m", Mem: r.Getenv("PADDOCK_CONTROLLER_MEMORY_MIB") + "Mi",
		}}},
	})
	r.Check(err)
	id := box.SandboxID
	_, err = r.Master.WriteFile(ctx, id, "/tmp/repository.bundle", bytes.NewReader(r.bundle))
	r.Check(err)
	_, err = r.Master.WriteFileWithOptions(ctx, id, "/tmp/agent", bytes.NewReader(agent), client.FileOptions{Mode: new(fs.FileMode(0o755))})
	r.Check(err)
	r.Check(r.exec(id, "/", client.ExecStreams{}, "git", "clone", "--quiet", "--branch=main", "/tmp/repository.bundle", "/tmp/checkout"))
	r.converse(id)
	var bundle bytes.Buffer
	r.Check(r.exec(id, "/tmp/checkout", client.ExecStreams{Stdout: &bundle}, "sh", "-c",
		"git add --all && git -c user.name=a -c user.email=a@localhost -c maintenance.auto=false commit --quiet -m Save && git bundle create - origin/main..main"))
	took := time.Since(began)
	if !bytes.Contains(bundle.Bytes(), []byte("\nPACK")) {
		r.tb.Fatalf("the peer made no bundle: %q", bundle.String())
	}
	r.Check(r.Master.DeleteSandbox(ctx, id))
	return took
}

func (r *rig) exec(id, dir string, streams client.ExecStreams, command ...string) error {
	var stderr strings.Builder
	streams.Stderr = &stderr
	exit, err := r.Master.ExecWithStreams(r.tb.Context(), client.ExecRequest{SandboxID: id, Cwd: dir, Command: command}, streams)
	if err == nil && exit.Code != 0 {
		err = fmt.Errorf("%q: %+v: %s", command, exit, stderr.String())
	}
	return err
}

// converse runs the agent for one turn.
func (r *rig) converse(id string) {
	stdin, requests := io.Pipe()
	responses, stdout := io.Pipe()
	exited := make(chan error, 1)
	go func() {
		err := r.exec(id, "/tmp/checkout", client.ExecStreams{Stdin: stdin, Stdout: stdout}, "/tmp/agent")
		stdin.CloseWithError(err)
		stdout.CloseWithError(err)
		exited <- err
	}()
	type object = map[string]any
	lines := bufio.NewReader(responses)
	call := func(method string, params object) {
		r.Check(json.NewEncoder(requests).Encode(object{"jsonrpc": "2.0", "id": method, "method": method, "params": params}))
		var message struct{ ID string }
		for message.ID != method {
			line, err := lines.ReadBytes('\n')
			r.Check(err)
			r.Check(json.Unmarshal(line, &message))
		}
	}
	call("initialize", object{"protocolVersion": 1})
	call("session/new", object{"cwd": "/tmp/checkout"})
	call("session/prompt", object{"prompt": []object{{"type": "text", "text": task}}})
	r.Check(requests.Close())
	r.Check(<-exited)
}
