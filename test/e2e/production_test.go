package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/service"
)

// runGuide runs the shell blocks of one section of the production guide, in the cluster's directory.
func (c *cluster) runGuide(section string, env ...string) string {
	c.t.Helper()
	guide, err := os.ReadFile("../../docs/guides/production.md")
	if err != nil {
		c.t.Fatal(err)
	}
	_, text, _ := strings.Cut(string(guide), "\n## "+section+"\n")
	text, _, _ = strings.Cut(text, "\n## ")
	script := ""
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(text, -1) {
		script += block[1]
	}
	cmd := exec.CommandContext(c.t.Context(), "bash", "-euo", "pipefail", "-c", script)
	cmd.Dir, cmd.Env = c.Dir, append(append(env, c.Env...), "PATH="+c.Bin+":"+os.Getenv("PATH"))
	out, err := cmd.CombinedOutput()
	if err != nil || script == "" {
		c.t.Fatalf("section %q: %v\n%s", section, err, out)
	}
	return string(out)
}

// TestProductionGuide backs up a running installation, removes it, and restores it at another path.
func TestProductionGuide(t *testing.T) {
	t.Parallel()
	old := newCluster(t)
	old.spawn("up", "up", "PADDOCK_NODE_ID=old-machine")
	old.hosts(1)
	old.Must("tpl", "create-from-image", "--image", busybox(t, service.Registry(t), "box:1"), "--alias", "box", "--env", "FROM=planted-in-template")
	old.Must("volume", "create", "data", "--size", "16Mi")
	paused := strings.TrimSpace(old.Must("sandbox", "create", "box", "--volume", "data:/data", "--env", "A=planted-in-sandbox", "--label", "a=planted-in-label"))
	old.Must("sandbox", "exec", paused, "--", "sh", "-c", "echo in the layer > /file; echo in the volume > /data/file")
	old.Must("sandbox", "pause", paused)
	running := old.sandbox("box")
	old.Must("sandbox", "exec", running, "--", "sh", "-c", "echo in the snapshot > /file")
	snapshot := strings.TrimSpace(old.Must("sandbox", "snapshot", running))
	key := regexp.MustCompile(`e2b_[0-9a-f]+`).FindString(old.runGuide("Issue keys"))

	metrics := old.runGuide("Monitor", "MASTER=http://"+old.Getenv("PADDOCK_MASTER_LISTEN"))
	for _, series := range []string{`paddock_sandbox_create_seconds_count{outcome="success"}`, `paddock_build_seconds_count{outcome="built"}`, `paddock_outbox_messages{state="dead"}`} {
		if !strings.Contains(metrics, series) {
			t.Errorf("the alert rules depend on %s, which is not in\n%s", series, metrics)
		}
	}

	old.runGuide("Report a problem")
	bundle, err := shell(`tar -xzOf "$1"`, filepath.Join(old.Dir, "support.tar.gz"))
	operatorKey, _ := os.ReadFile(filepath.Join(old.data[0], "secrets", "api-key"))
	for text, want := range map[string]bool{paused: true, "old-machine": true, "paddock_sandboxes": true, `"check"`: true, "planted": false, key: false, strings.TrimSpace(string(operatorKey)): false} {
		if err != nil || strings.Contains(string(bundle), text) != want {
			t.Errorf("the support bundle contains %q: want %v (%v)", text, want, err)
		}
	}

	archive := filepath.Join(old.Dir, "paddock.tar.zst")
	if out := old.runGuide("Back up", "BACKUP="+archive, "PADDOCK_NODE_ID=old-machine"); strings.Contains(out, "lacks") {
		t.Errorf("the backup is incomplete:\n%s", out)
	}
	partial, _ := filepath.Glob(filepath.Join(old.Dir, ".paddock-*"))
	if info, err := os.Stat(archive); err != nil || info.Mode() != 0o600 || len(partial) > 0 {
		t.Errorf("the archive: %v, %v; partial files: %v", info, err, partial)
	}
	old.Must("sandbox", "delete", paused, running)
	old.stop()
	old.checkClean()
	if err := os.RemoveAll(old.data[0]); err != nil {
		t.Fatal(err)
	}

	c := newCluster(t)
	c.runGuide("Restore", "BACKUP="+archive, "DATA_DIR="+c.data[0])
	c.spawn("up", "up", "PADDOCK_CONFIG="+filepath.Join(c.data[0], "restored", "paddock.yaml"))
	c.hosts(1)
	c.Must("sandbox", "resume", paused)
	clone, fresh := c.sandbox(snapshot), c.sandbox("box")
	for id, want := range map[string]string{paused: "in the layer\nin the volume\n", clone: "in the snapshot\n", fresh: ""} {
		if out := c.Must("sandbox", "exec", id, "--", "sh", "-c", "cat /file /data/file 2>&-; true"); out != want {
			t.Errorf("sandbox %s has %q, want %q", id, out, want)
		}
	}
	c.Must("sandbox", "list", "--api-key", key)
	c.Must("sandbox", "resume", running)
	c.Must("sandbox", "exec", running, "--", "sh", "-c", ":")
	c.Must("sandbox", "delete", paused, running, clone, fresh)
}
