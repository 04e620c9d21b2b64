package cubelet

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/platform/fsm/fsmtest"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

func TestLifecycleDiagram(t *testing.T) {
	fsmtest.Diagram(t, lifecycle, "../../../docs/machines/host_sandbox.md")
}

func TestDeleteWinsInEveryState(t *testing.T) {
	env := newTestEnvironment(t, host.Resources{})
	for _, from := range lifecycle.States() {
		s := newTestRunner(env, journal.Spec{ID: "a"}, from)
		s.stepLocked(onDelete)
		for _, on := range lifecycle.Events() {
			if s.stepLocked(on); s.state != stopping {
				t.Errorf("%s after a delete in %s leads to %s", on, from, s.state)
			}
		}
		if err := s.updateStatus(func(*journal.Status) {}); !errors.Is(err, errDeleted) {
			t.Errorf("a journal write after a delete in %s: %v", from, err)
		}
	}
}

func TestOnlyTheTableChangesState(t *testing.T) {
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	assignment := regexp.MustCompile(`\.state(, [\w.]+)* = `)
	for _, name := range files {
		if text, err := os.ReadFile(name); err != nil || !strings.HasSuffix(name, "_test.go") && assignment.Match(text) != (name == "runner_state.go") {
			t.Errorf("%s: only stepLocked assigns a state: %v", name, err)
		}
	}
}
