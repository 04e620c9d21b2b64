// Package mcp_test drives `paddock mcp` and real sandboxes with the official TypeScript client.
package mcp_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
)

func TestMCP(t *testing.T) {
	modules := service.Tool("mcp", "node_modules")
	if _, err := os.Stat(modules); err != nil {
		t.Fatalf("%v: run `make setup`", err)
	}
	c := cluster.Start(t, cluster.Options{})
	c.AddTemplate("base", service.BusyboxImage(t, c.Registry, "cat", "httpd", "mkdir", "ln", "seq", "sleep", "touch"))
	foreign := strings.TrimSpace(c.Must("sandbox", "create", "base"))

	t.Run("client", func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*cluster.Patience)
		defer cancel()
		paddock := c.For(t).Command()
		node := exec.CommandContext(ctx, "node", "--test", "--test-reporter=spec", "drive.mjs")
		node.Env = append(node.Env, paddock.Env...)
		node.Env = append(node.Env, "MCP_MODULES="+modules, "MCP_PADDOCK="+paddock.Path, "MCP_FOREIGN="+foreign)
		node.WaitDelay = cluster.Patience
		out, err := node.CombinedOutput()
		t.Logf("%s", out)
		if err != nil {
			t.Fatal(err)
		}
	})

	for _, how := range []string{"eof", "signal"} {
		t.Run(how+" kills a running command", func(t *testing.T) { stopDuringCommand(t, c.For(t), foreign, how) })
	}

	t.Run("exit", func(t *testing.T) {
		c := c.For(t)
		if r := c.Try("mcp"); r.Code != 0 || r.Stdout != "" {
			t.Errorf("at the end of input: %+v", r)
		}
		for _, flag := range []string{"--timeout=0s", "--timeout=25h", "--session=", "--max-output-kib=0", "--proxy-url=localhost:3002", "--proxy-url=http://localhost/path"} {
			name, _, _ := strings.Cut(flag, "=")
			if r := c.Try("mcp", flag); r.Code == 0 || r.Stdout != "" || !strings.Contains(r.Stderr, name) {
				t.Errorf("%+v", r)
			}
		}
	})
}

func stopDuringCommand(t *testing.T, c *cluster.Cluster, id, how string) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	succeeds := func(script string) bool { return c.Try("sandbox", "exec", id, "--", "sh", "-c", script).Code == 0 }
	server := c.Command("mcp", "--all-sandboxes")
	stdin, err := server.StdinPipe()
	check(err)
	check(server.Start())
	_, err = fmt.Fprintf(stdin, `{"jsonrpc":"2.0","id":1,"method":"initialize","params":{"protocolVersion":"2025-06-18","capabilities":{},"clientInfo":{"name":"test","version":"1"}}}
{"jsonrpc":"2.0","method":"notifications/initialized"}
{"jsonrpc":"2.0","id":2,"method":"tools/call","params":{"name":"run_command","arguments":{"sandbox_id":%q,"command":"echo $$ >/tmp/%s; exec sleep 9999","timeout_seconds":3600}}}
`, id, how)
	check(err)
	c.Eventually("the command runs", func() bool { return succeeds("test -s /tmp/" + how) })
	if how == "eof" {
		check(stdin.Close())
	} else {
		check(server.Process.Signal(syscall.SIGTERM))
	}
	check(server.Wait())
	c.Eventually("the command is killed", func() bool { return succeeds("! kill -0 $(cat /tmp/" + how + ")") })
}
