package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"path"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/internal/workspaces/agentpkg"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

// awaitRequest prints its port, and exits at the first POST to it.
const awaitRequest = `import socket
server = socket.create_server(("127.0.0.1", 0))
print(server.getsockname()[1], flush=True)
while server.accept()[0].recv(4) != b"POST": pass
print("requested", flush=True)`

// timeAgent starts the agent by exec, and returns the time until its first model request. Its sandbox is
// that of a run which never leaves its start command, so the files are the same and the agent has not run.
func (r *rig) timeAgent(dir string) time.Duration {
	id := r.detachIn(dir, "--start", "echo ready$((1)); sleep 9999")
	r.awaitPhase(id, func(run workspaces.Run) bool { return run.SetupStatus == "cached" })
	box := r.WaitOutput(id, "ready1").SandboxID
	ctx, cancel := context.WithCancel(r.tb.Context())
	defer cancel()

	_, listener := r.spawn(ctx, box, nil, "python3", "-c", awaitRequest)
	command, env := r.prepareAgent(box, "http://127.0.0.1:"+r.readLine(listener))
	bench.Settle(r.DataDir)
	began := time.Now()
	requests, responses := r.spawn(ctx, box, env, command...)
	type object = map[string]any
	send := func(method string, params object) {
		r.Check(json.NewEncoder(requests).Encode(object{"jsonrpc": "2.0", "id": method, "method": method, "params": params}))
	}
	call := func(method string, params object) (session string) {
		var message struct {
			ID     any
			Result struct{ SessionID string }
		}
		for send(method, params); message.ID != method; {
			r.Check(json.Unmarshal([]byte(r.readLine(responses)), &message))
		}
		return message.Result.SessionID
	}
	call("initialize", object{"protocolVersion": 1, "clientCapabilities": object{}})
	session := call("session/new", object{"cwd": nodelink.CheckoutDir, "mcpServers": []object{}})
	if session == "" {
		r.tb.Fatal("the agent opened no session")
	}
	go func() { _, _ = io.Copy(io.Discard, responses) }() // until the run is cancelled
	send("session/prompt", object{"sessionId": session, "prompt": []object{{"type": "text", "text": setupTask}}})
	r.readLine(listener)
	took := time.Since(began)
	r.Must("run", "cancel", id)
	r.WaitDone(id)
	return took
}

// prepareAgent writes the agent's configuration as a Node does, and returns its command and variables.
func (r *rig) prepareAgent(box, modelURL string) (command []string, env map[string]string) {
	ctx := r.tb.Context()
	_, out := r.spawn(ctx, box, nil, "sh", "-c", ". "+nodelink.Profile+"; echo $HOME; echo $PATH; echo "+nodelink.WorkspaceDir+"/.paddock/plugins/*/files")
	p := agentpkg.Params{
		Home: r.readLine(out), Path: r.readLine(out), Dir: r.readLine(out), ModelURL: modelURL, Model: nodelink.Model{ID: "mock", Protocol: "openai"},
	}
	var text bytes.Buffer
	var manifest agentpkg.Manifest
	r.Check(r.Master.ReadFile(ctx, box, path.Join(p.Dir, agentpkg.ManifestName), &text))
	r.Check(json.Unmarshal(text.Bytes(), &manifest))
	// Launch would look for the command on this machine.
	manifest.Command, manifest.Args = "/bin/sh", append([]string{"-c", `[ ! -x "{{agent_dir}}/$0" ] || exec "{{agent_dir}}/$0" "$@"; exec "$0" "$@"`, manifest.Command}, manifest.Args...)
	launch, err := manifest.Launch(p)
	r.Check(err)
	for name, content := range launch.Files {
		_, out := r.spawn(ctx, box, nil, "sh", "-ec", `mkdir -p "${0%/*}"; printf %s "$1" >"$0"; echo`, path.Join(p.Home, name), content)
		r.readLine(out)
	}
	env = map[string]string{}
	for _, pair := range launch.Env {
		name, value, _ := strings.Cut(pair, "=")
		env[name] = value
	}
	return launch.Args, env
}

// spawn starts a command as the agent's user, in the checkout. Its output ends with an error that has its stderr.
func (r *rig) spawn(ctx context.Context, box string, env map[string]string, command ...string) (io.Writer, *bufio.Reader) {
	stdin, input := io.Pipe()
	output, stdout := io.Pipe()
	go func() {
		var stderr strings.Builder
		exit, err := r.Master.ExecWithStreams(ctx, client.ExecRequest{
			SandboxID: box, Command: command, Envs: env, Cwd: nodelink.CheckoutDir, User: fmt.Sprint(nodelink.AgentUID), TimeoutMS: (10 * time.Minute).Milliseconds(),
		}, client.ExecStreams{Stdin: stdin, Stdout: stdout, Stderr: &stderr})
		if err == nil {
			err = fmt.Errorf("%.80q has exited: %+v: %s", command, exit, stderr.String())
		}
		stdin.CloseWithError(err)
		stdout.CloseWithError(err)
	}()
	return input, bufio.NewReader(output)
}

func (r *rig) readLine(from *bufio.Reader) string {
	line, err := from.ReadString('\n')
	r.Check(err)
	return strings.TrimSpace(line)
}
