package archtest

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// A new statement that sets a state needs an event, and a case in storetest's everyTransitionWritesAnEvent.
func TestStatesChangeOnlyWhereEventsAreWritten(t *testing.T) {
	setsState := regexp.MustCompile(`INTO (sandbox|definition|job|host|run) |Table: "(sandbox|definition|job|host|run)"|UPDATE (sandbox|definition|job|host|run)\b[^W\n]*\b(state|status|cordoned) =`)
	want := map[string]int{
		"sandboxdb/sandboxes.go": 2, "sandboxdb/recover.go": 1, "sandboxdb/hosts.go": 3, "sandboxdb/heartbeats.go": 1, "sandboxdb/identities.go": 1,
		"templatedb/definitions.go": 2, "templatedb/jobs.go": 2,
	}
	files, err := filepath.Glob("../store/*db/*.go")
	if err != nil || len(files) == 0 {
		t.Fatalf("no files: %v", err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		name := strings.TrimPrefix(file, "../store/")
		if got := len(setsState.FindAll(text, -1)); err != nil || got != want[name] && !strings.HasSuffix(name, "_test.go") {
			t.Errorf("%s sets a state in %d statements, of which %d are known to write events (%v)", name, got, want[name], err)
		}
	}
}
