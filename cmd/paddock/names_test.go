package main

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/login"
	"github.com/paddock-dev/paddock/internal/platform/clientfile"
	"github.com/paddock-dev/paddock/test/service"
)

// someSandbox is an ID for tests whose master knows no names.
const someSandbox = "i0123456789abcdef01234567"

// commandLinesWith returns a line for each command whose usage has SANDBOX, with name in its place.
func commandLinesWith(c *cobra.Command, name string) (lines []string) {
	examples := map[string]string{"DURATION": "1m", "SNAPSHOT": "snap-1", "PORT": "80", "[LOCAL:]PORT...": "80", "COMMAND": "true", "--": "--"}
	if words := strings.Fields(c.Use); len(words) > 1 && strings.Contains(words[1], "SANDBOX") {
		line := c.CommandPath() + " " + name + map[string]string{"update": " --port 80", "resize": " --cpu 1"}[c.Name()]
		for _, word := range words[2:] {
			line += " " + examples[word]
		}
		lines = append(lines, line)
	}
	for _, sub := range c.Commands() {
		lines = append(lines, commandLinesWith(sub, name)...)
	}
	return lines
}

// A name that looks like a run's ID could be a sandbox's, but the master of a stored login must not get another server's key.
func TestSSHToARunWithOnlyTheCloudsAddress(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	master := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { t.Errorf("the master got %s", r.URL) }))
	defer master.Close()
	_, err := (&login.Login{Address: master.URL, APIKey: "of the master"}).Save()
	check(t, err)

	dir, address, file := t.TempDir(), service.FreeAddr(t), filepath.Join(t.TempDir(), "paddock.yaml")
	check(t, os.WriteFile(file, fmt.Appendf(nil, `{data_dir: %s, control: {grpc_addr: "127.0.0.1:0", http_addr: %q}}`, dir, address), 0o600))
	inBackground(t.Context(), t, "cloud", "--config", file).await(t, `control +\S+\n`)
	cloud, err := clientfile.Cloud.Read(dir)
	check(t, err)

	ssh := inBackground(t.Context(), t, "sandbox", "ssh", "--stdio", "--cloud-address", "http://"+address, "--api-key", cloud.APIKey, "0123abcd")
	ssh.await(t, "0123abcd is neither a sandbox nor a run")
}

func TestEveryCommandTakesASandboxByName(t *testing.T) {
	const name = "my-box"
	for _, line := range append(commandLinesWith(newRoot(&cli.App{}), name),
		"paddock sandbox cp - "+name+":/f", "paddock sandbox cp "+name+":/f -", "paddock sandbox exec -d "+name+" true", "paddock snapshot list --sandbox "+name,
	) {
		var mu sync.Mutex
		var calls []string
		master := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.String() == "/cube/sandbox/find?ref="+name {
				_, _ = io.WriteString(w, `{"sandbox": {"sandbox_id": "`+someSandbox+`"}}`)
				return
			}
			body, _ := io.ReadAll(r.Body) // a part shows in the result
			mu.Lock()
			defer mu.Unlock()
			calls = append(calls, r.URL.String()+" "+string(body))
			w.WriteHeader(http.StatusConflict)
			_, _ = io.WriteString(w, `{"error": {"code": "state_conflict"}}`)
		}))
		var out bytes.Buffer
		run(t.Context(), slices.Concat([]string{"--address", master.URL, "--api-key", "key"}, strings.Fields(line)[1:]), strings.NewReader(""), &out, &out)
		master.Close()
		if sent := strings.Join(calls, "\n"); strings.Contains(sent, name) || !strings.Contains(sent, someSandbox) {
			t.Errorf("%s must resolve its argument with cli.SandboxID; it sent %q, and printed %q", line, calls, &out)
		}
	}
}
