package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/service"
)

const interpreter = "code-interpreter-v1"

// buildInterpreter builds the template, and describes it.
func (r *rig) buildInterpreter(ctx context.Context) (kind string) {
	packages := bench.Script(ctx, "scripts/debian-mirror.sh")
	mirror := httptest.NewServer(http.FileServer(http.Dir(packages)))
	defer mirror.Close()
	kind, args := "the starter template", []string{"tpl", "starter", interpreter, "--mirror", mirror.URL, "--security-mirror", "none"}
	if r.unpacked {
		dir := bench.TempDir(r.Dir)
		bench.Check(command(ctx, service.Python(r.tb), "test/starters/unpack.py", packages, dir))
		kind, args = "unpacked packages, whose cold start is slower than the starter's", []string{"tpl", "build", dir, "--alias", interpreter, "--memory", "1Gi"}
	}
	if out, err := r.CommandContext(ctx, args...).CombinedOutput(); err != nil {
		bench.Check(fmt.Errorf("building the template: %w: %s", err, out))
	}
	return kind
}

// measureInterpreter times a create and a first cell, with and without the template's checkpoint.
func measureInterpreter(ctx context.Context, r *rig) {
	kind := r.buildInterpreter(ctx)
	usual := client.SandboxCreateRequest{TemplateID: interpreter, Ports: []int32{49999}, Secure: new(false)}
	cold := usual
	cold.Envs = map[string]string{"PADDOCK_CHECKPOINT": ""}
	r.await(ctx, "a create from the checkpoint", func() bool { return r.firstCell(ctx, usual, new(samples)) })
	bench.Settle(r.Dir)
	var took [2]samples
	for range r.fewRounds() {
		for i, q := range []client.SandboxCreateRequest{usual, cold} {
			if restored := r.firstCell(ctx, q, &took[i]); restored != (i == 0) {
				bench.Check(fmt.Errorf("a create with the variables %v: restored: %t", q.Envs, restored))
			}
		}
	}
	r.ratio("sandbox.interpreter_vs_cold", took[0], took[1], "create to the result of the first Python cell, over the same from a cold start; "+kind+"; bound 0.25")
}

// firstCell times a create and the request that an SDK's runCode sends. It reports whether the sandbox was restored.
func (r *rig) firstCell(ctx context.Context, q client.SandboxCreateRequest, into *samples) (restored bool) {
	const restores = `paddock_sandbox_starts_total{how="restored"}`
	var id string
	before := r.metric(ctx, restores)
	into.take(func() {
		id = r.add(ctx, q)
		r.await(ctx, "the interpreter's port", func() bool { return r.runCode(ctx, id) })
	})
	bench.Check(r.Master.DeleteSandbox(ctx, id))
	return r.metric(ctx, restores) != before
}

// runCode checks the result of a cell. It returns false if the server does not listen yet.
func (r *rig) runCode(ctx context.Context, id string) bool {
	q := bench.Must(http.NewRequestWithContext(ctx, http.MethodPost, "http://"+r.proxy+"/execute", strings.NewReader(`{"code": "111111 * 111111"}`)))
	q.Host = "49999-" + id + ".localhost"
	q.Header.Set("Content-Type", "application/json")
	resp, err := web.Do(q)
	bench.Check(err)
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusBadGateway {
		return false
	}
	if events := bench.Must(io.ReadAll(resp.Body)); !strings.Contains(string(events), "12345654321") {
		bench.Check(fmt.Errorf("the cell in sandbox %s: %s: %s", id, resp.Status, events))
	}
	return true
}
