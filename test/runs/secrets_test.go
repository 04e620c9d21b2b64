package runs

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/test/cluster"
)

// secretsOf returns the cluster's model key and Git password, in the forms in which they travel.
func secretsOf(c *cluster.Cluster) []string {
	return []string{c.ModelKey, c.Git.Password, base64.RawStdEncoding.EncodeToString([]byte(c.Git.Username + ":" + c.Git.Password)), wrongSecret}
}

// search returns the needles that occur in r.
func search(t *testing.T, r io.Reader, needles []string) (found []string) {
	const overlap = 256 // more than any needle
	window := make([]byte, 1<<20)
	for {
		n, err := io.ReadFull(r, window[overlap:])
		for _, needle := range needles {
			if bytes.Contains(window[:overlap+n], []byte(needle)) && !slices.Contains(found, needle) {
				found = append(found, needle)
			}
		}
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return found
		} else if err != nil {
			t.Fatal(err)
		}
		copy(window, window[len(window)-overlap:])
	}
}

// checkNoSecret fails if the content has a secret. It also fails if the content lacks the control, a
// string that is known to be there, because then the search proves nothing.
func checkNoSecret(t *testing.T, c *cluster.Cluster, what string, content io.Reader, control string) {
	t.Helper()
	if found := search(t, content, append(secretsOf(c), control)); !slices.Equal(found, []string{control}) {
		t.Errorf("%s: found %q, want only the control %q", what, found, control)
	}
}

// filesUnder returns the content of all regular files in the trees that match the patterns.
func filesUnder(t *testing.T, patterns ...string) io.Reader {
	var files []io.Reader
	for _, pattern := range patterns {
		roots, _ := filepath.Glob(pattern) // without a match, the control is not found
		for _, root := range roots {
			err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
				if err != nil || !d.Type().IsRegular() {
					return err
				}
				f, err := os.Open(path)
				if err == nil {
					t.Cleanup(func() { f.Close() })
					files = append(files, f)
				}
				return err
			})
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	return io.MultiReader(files...)
}

// sandboxDir returns a sandbox's directory on its host. One from the warm pool keeps its earlier name.
func sandboxDir(t *testing.T, c *cluster.Cluster, sandbox string) string {
	journals, _ := filepath.Glob(filepath.Join(c.DataDir, "cubelet", "sandboxes", "*", "journal.json"))
	for _, path := range journals {
		if text, err := os.ReadFile(path); err == nil && bytes.Contains(text, []byte(sandbox)) {
			return filepath.Dir(path)
		}
	}
	t.Fatalf("no journal of sandbox %s", sandbox)
	return ""
}

func noSecretInSandbox(t *testing.T, c *cluster.Cluster) {
	half := rand.Text()
	answer := "control-" + half
	id := c.Detach("model @@say "+answer+"@@\nwrite control.txt file-"+half, "--keep-open", "--repo", c.Git.URL(cluster.PrivateRepo), "--credential", cluster.Credential)
	c.Must("run", "wait", "--idle", id)
	sandbox := c.WaitOutput(id, answer).SandboxID

	// Root may read the environment of its own processes, and the agent's user that of the agent.
	const dump = `cat /proc/[0-9]*/environ /proc/[0-9]*/cmdline 2>/dev/null; true`
	environments := c.Must("sandbox", "exec", sandbox, "--", "sh", "-c", dump) + c.Must("run", "shell", id, "--", "sh", "-c", dump)
	checkNoSecret(t, c, "environment", strings.NewReader(environments), "PADDOCK_MODEL_URL=")
	checkNoSecret(t, c, "sandbox log", strings.NewReader(c.Must("sandbox", "logs", sandbox)+c.Must("sandbox", "info", sandbox, "-o", "json")), sandbox)

	paused, err := c.Master.PauseSandbox(t.Context(), client.PauseRequest{RequestID: rand.Text(), SandboxID: sandbox})
	if err != nil || !paused.Memory {
		t.Fatalf("pause with memory: %+v, %v", paused, err)
	}
	saved := filepath.Join(sandboxDir(t, c, sandbox), "kept-*")
	checkNoSecret(t, c, "files", filesUnder(t, filepath.Join(saved, savedstate.FilesDir)), "file-"+half)
	// This variable is in no file, so finding it shows that the image has the processes' memory.
	checkNoSecret(t, c, "memory image", filesUnder(t, filepath.Join(saved, savedstate.MemoryDir)), "PADDOCK_MODEL_URL=http")

	c.Must("sandbox", "resume", sandbox)
	c.Must("run", "send", id, "model @@say resumed@@")
	c.WaitOutput(id, "resumed")
	c.Must("run", "end", id)
	c.Must("run", "wait", id)
	wantEqual(t, "control.txt", c.Delivered(id, cluster.PrivateRepo, "control.txt"), "file-"+half)
}

// checkNoSecretOnServer searches what the server has written or shows, after runs that used the secrets.
func checkNoSecretOnServer(t *testing.T, c *cluster.Cluster) {
	checkNoSecret(t, c, "logs", filesUnder(t, filepath.Join(c.Dir, "*.log")), "DEBUG")
	checkNoSecret(t, c, "database", filesUnder(t, filepath.Join(c.DataDir, "paddock.db"), filepath.Join(c.DataDir, "paddock.db-wal")), c.ModelURL)
	shown := c.Must("model", "list", "-o", "json") + c.Must("credential", "list", "-o", "json") + c.Must("run", "list", "-o", "json")
	checkNoSecret(t, c, "API responses", strings.NewReader(shown), c.Git.Username)
}
