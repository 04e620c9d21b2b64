package keyring

import (
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/store/secretdb"
)

func TestOrderOfRoots(t *testing.T) {
	rows, ids := map[string]secretdb.History{}, map[string]string{}
	roots := func(key, previous, pinned string) (State, string) {
		r, err := New(config.Secret(key), config.Secret(previous))
		if err != nil {
			t.Fatal(err)
		}
		ids[key] = r.key.ID
		s, err := r.compare(ids[pinned], rows)
		if err != nil || s.Err() != nil {
			return s, "mismatch"
		}
		var order strings.Builder
		for _, root := range s.Roots() {
			order.WriteString(root.text.Reveal())
		}
		return s, order.String()
	}
	for _, step := range []struct {
		key, previous, pinned, want string
		rotate                      bool
	}{
		{"a", "", "", "a", false},
		{"b", "a", "", "aba", false},
		{"b", "", "a", "mismatch", false},
		{"b", "a", "a", "aba", true},
		{"b", "", "b", "ba", false},
		{"a", "", "b", "mismatch", false},
		{"c", "b", "b", "bca", true},
		{"c", "", "c", "cba", false},
		{"c", "", "b", "bca", false},
		{"b", "a", "c", "mismatch", false},
		{"d", "a", "", "dad", false},
	} {
		s, got := roots(step.key, step.previous, step.pinned)
		if got != step.want {
			t.Fatalf("%+v: got %s", step, got)
		}
		if step.rotate {
			rows[s.Configured.ID] = secretdb.History{Sealed: s.Configured.SealHistory(s.Roots())}
		}
	}
}
