package controller

import (
	"crypto/sha256"
	"fmt"
	"net"
	"net/url"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/tenant"
	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
	"github.com/paddock-dev/paddock/internal/workspaces/objects"
	ws "github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

func TestOlderNodeDoesNotDropMCPServers(t *testing.T) {
	r := newRig(t)
	r.master.nodeRevision = nodelink.RevisionMCP - 1
	dir := must(objects.OpenDir(objects.DirOptions{Path: t.TempDir(), URL: "http://cloud.invalid", SigningKey: "k"}))(t)
	r.store.Objects, r.store.Files.Store, r.store.Vault = dir, dir, must(cloud.NewVault("key"))(t)
	digest := fmt.Sprintf("%x", sha256.Sum256([]byte("tar")))
	must(r.store.PutUpload(t.Context(), cloud.Caller{Tenant: tenant.IDOf("acme"), User: "ann"}, digest, 3, strings.NewReader("tar")))(t)
	ask(r, cloud.PutAgent{Name: "coder", Version: "1", SHA256: digest})
	r.startController("a", config.LeaseAlways)
	run := ask(r, cloud.StartRun{Task: ws.Task{Prompt: "go", RunOptions: ws.RunOptions{
		Repository: "https://git.example/q", MCP: must(ws.EncodeMCP([]ws.MCPServer{{Name: "s", Command: "x"}}))(t),
	}}})
	r.eventually("the run has an error", func() bool {
		run = ask(r, cloud.GetRun{Run: run.ID})
		return run.Error != nil
	})
	if run.Error.Code != fault.GuestOutdated.Name || !strings.Contains(run.Error.Message, "MCP servers") {
		t.Errorf("got %+v", run.Error)
	}
}

func TestAllowsHost(t *testing.T) {
	listed := &client.NetworkConfig{AllowOut: []string{"*.example.test", "10.1.0.0/16"}}
	open := &client.NetworkConfig{AllowInternetAccess: new(true), DenyOut: []string{"a.example.test"}}
	for host, want := range map[string][3]bool{
		"localhost": {true, true, true}, "A.example.test": {false, true, false}, "other.test": {false, false, true}, "10.1.2.3": {false, true, false},
	} {
		u := &url.URL{Scheme: "https", Host: net.JoinHostPort(host, "443")}
		if got := [3]bool{allowsURL(&client.NetworkConfig{}, u), allowsURL(listed, u), allowsURL(open, u)}; got != want {
			t.Errorf("%s: got %v, want %v", host, got, want)
		}
	}
}

func TestMCPServerOnAnAllowedPort(t *testing.T) {
	policy := &client.NetworkConfig{AllowOut: []string{"a.example:8443"}}
	for host, want := range map[string]bool{"a.example:8443": true, "a.example": false} {
		if allowsURL(policy, &url.URL{Scheme: "https", Host: host}) != want {
			t.Errorf("%s: want %t", host, want)
		}
	}
}
