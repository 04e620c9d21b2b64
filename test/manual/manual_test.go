// Package manual_test runs the examples of each task page of the manual on a new server, and compares their output with the page's.
package manual_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/manual/page"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
)

const repository = "../.."

func TestPages(t *testing.T) {
	if os.Getenv("TEST_REAL") == "" {
		t.Skip("needs Harbor and Inspect: run make test-all SHARD=manual")
	}
	paths, err := filepath.Glob(repository + "/docs/guides/*.md")
	testkit.Must(t, err)
	for _, name := range []string{"README.md", "docs/tutorial.md", "docs/backup.md", "docs/monitoring.md", "docs/troubleshooting.md"} {
		paths = append(paths, filepath.Join(repository, name))
	}
	if extra := os.Getenv("TEST_MANUAL_PAGE"); extra != "" {
		paths = []string{extra}
	}
	w := newWorld(t)
	data := w.installation(t)
	for _, path := range paths {
		text, err := os.ReadFile(path)
		testkit.Must(t, err)
		if steps := page.Steps(string(text)); len(steps) > 0 {
			t.Run(strings.TrimSuffix(filepath.Base(path), ".md"), func(t *testing.T) {
				w.pushImages(t, string(text))
				w.follow(t, data, steps)
			})
		}
	}
}

// follow takes a page's steps as its reader would. It stops at a step that fails, but not at one whose output differs.
func (w *world) follow(t *testing.T, data string, steps []page.Step) {
	c := w.server(t, data)
	home := t.TempDir()
	dir := filepath.Join(home, "work")
	c.Check(os.Mkdir(dir, 0o755))
	c.Check(os.WriteFile(filepath.Join(home, "key.txt"), []byte(modelKey+"\n"), 0o600))
	programs := service.Tool("harnesses", "common", "bin")
	env := slices.Concat(w.readerEnv, []string{"HOME=" + home, "PADDOCK_DATA_DIR=" + c.DataDir, "PATH=" + c.Bin + ":" + programs + ":/usr/sbin:/usr/bin:/sbin:/bin"})
	shell := startInterpreter(t, dir, env, "bash", "-c", helpers+"\n"+shellLoop)
	python := startInterpreter(t, dir, env, filepath.Join(programs, "python3"), "-c", pythonLoop)
	asOnThePage := strings.NewReplacer(c.DataDir, "/var/lib/paddock", home, "/root")

	for _, step := range steps {
		var output string
		var succeeded bool
		switch step.Kind {
		case page.File:
			const write = `mkdir -p "$(dirname NAME)" && cat > NAME <<'END_OF_THE_FILE'` + "\n"
			output, succeeded = shell.run(t, strings.ReplaceAll(write, "NAME", step.Name)+step.Text+"END_OF_THE_FILE\n")
		case page.Python:
			place, _ := shell.run(t, printPlace)
			output, succeeded = python.run(t, place+step.Text)
		default:
			output, succeeded = shell.run(t, step.Text)
		}
		output = asOnThePage.Replace(output)
		// A transcript may show a command that fails, but then it has to show some of the error too.
		mayFail := step.Kind == page.Console && strings.Trim(step.Output, ". \n") != ""
		switch {
		case !succeeded && !mayFail:
			t.Fatalf("line %d: the step failed:\n%s\n--- output:\n%s", step.Line, step.Text, output)
		case step.ShowsOutput && !page.Matches(step.Output, output):
			t.Errorf("line %d: the output differs:\n%s\n--- the page shows:\n%s--- the real output:\n%s", step.Line, step.Text, step.Output, output)
		default:
			t.Logf("line %d:\n%s\n--- output:\n%s", step.Line, step.Text, output)
		}
	}
}
