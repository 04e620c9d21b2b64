package sandbox_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// everyRow returns a row for each combination of what Phase reads.
func everyRow() (rows []sandbox.Sandbox) {
	for _, state := range sandbox.Machine.States() {
		for _, by := range []sandbox.Cause{"", sandbox.CauseRequest, sandbox.CauseIdle, sandbox.CauseTimeout, sandbox.CauseDrain, sandbox.CauseHost} {
			for bits := range 1 << 6 {
				s := sandbox.Sandbox{State: state}
				t := &s.Lifecycle.Pending
				t.Cause, t.PausedBy, t.Idle, s.Lifecycle.AutoResume = by, by, bits&1 != 0, bits&2 != 0
				if bits&4 != 0 {
					t.Move.From = "a"
				}
				if bits&8 != 0 {
					t.Loss = sandbox.LossDamage
				}
				if bits&32 != 0 && !t.Idle && t.Move.From == "" {
					t.Loss = sandbox.LossCrash
				}
				if bits&16 != 0 {
					s.HostID = "b"
				}
				rows = append(rows, s)
			}
		}
	}
	return rows
}

func TestEveryRowHasAPhaseOfTheTable(t *testing.T) {
	seen := map[sandbox.Phase]bool{}
	for _, s := range everyRow() {
		if seen[s.Phase()] = true; s.Phase().Rule().Meaning == "" {
			t.Fatalf("the table lacks phase %q of %+v", s.Phase(), s)
		}
	}
	if len(seen) != len(sandbox.Phases) {
		t.Errorf("only these phases occur: %v", seen)
	}
}

func TestPhasesDocument(t *testing.T) {
	const path = "../../../docs/machines/sandbox_phases.md"
	lines := []string{
		"# Phases of a sandbox", "", "Generated from the table in the code; do not edit. A sandbox's `phase` follows from its [state](sandbox.md), and from why it is in that state.", "",
		"| Phase | Meaning | Counts against the quota | Its timeout runs | A command wakes it |", "|---|---|---|---|---|",
	}
	for _, r := range sandbox.Phases {
		lines = append(lines, fmt.Sprintf("| `%s` | %s | %s | %s | %s |", r.Phase, r.Meaning,
			[]string{"nothing", "sandboxes and disk", "everything"}[r.Charge], map[bool]string{true: "yes", false: "no"}[r.Expires], []string{"", "yes", "by cause"}[r.Wake]))
	}
	want := strings.Join(append(lines, "", `"By cause": if the pause began as an idle pause, or if its timeout caused it and the sandbox has `+"`auto_resume`. Never after a requested pause.\n"), "\n")
	if os.Getenv("UPDATE") == "1" {
		if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(path); string(got) != want {
		t.Errorf("%s is out of date (%v): run make generate", path, err)
	}
}

func TestLosingAHostTakesNoQuota(t *testing.T) {
	for _, s := range everyRow() {
		was := s.Phase()
		if s.Detach(sandbox.Copy{Manifest: "m", Current: true}); s.State == sandbox.Paused && s.Phase().Rule().Charge > was.Rule().Charge {
			t.Fatalf("phase %s became %s, which a drain resumes without admission", was, s.Phase())
		}
	}
}
