package runsc

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
)

func TestAStoreAddsOnlyIntactVersionsThatWereNotRetired(t *testing.T) {
	t.Parallel()
	const version, program = "paddock-old", "a program"
	s := Store(t.TempDir())
	add := func(version, content string, reserve int64) error {
		return s.Add(version, fmt.Sprintf("%x", sha256.Sum256([]byte(program))), int64(len(program)), reserve, strings.NewReader(content))
	}
	for want, err := range map[*fault.Code]error{
		fault.InvalidInput:     add("paddock-../../runsc", program, 0),
		fault.ChecksumMismatch: add(version, "A program", 0),
		fault.DiskFull:         add(version, program, 1<<60),
	} {
		if left, _ := os.ReadDir(string(s)); !errors.Is(err, want) || len(left) > 0 {
			t.Errorf("got %v and the files %v, want %v", err, left, want)
		}
	}
	err := errors.Join(add(version, program, 0), add(version, "a second one changes nothing", 0))
	if got, _ := os.ReadFile(s.Path(version)); err != nil || string(got) != program {
		t.Fatalf("the store has %q: %v", got, err)
	}
	if err := s.Retire(version); err != nil || !slices.Equal(s.Retired(), []string{version}) {
		t.Fatalf("retired: %v, %v", s.Retired(), err)
	}
	if err := add(version, program, 0); !errors.Is(err, fault.MemoryIncompatible) || s.Path(version) != "" {
		t.Errorf("a retired version was added: %v", err)
	}
}
