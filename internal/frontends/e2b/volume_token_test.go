package e2b

import (
	"errors"
	"testing"
)

// Version 0.2.0 produced these values.
func TestReleasedVolumeTokenOpens(t *testing.T) {
	tokens, err := newVolumeTokens("a secret of the released server")
	if err != nil {
		t.Fatal(err)
	}
	key, created, err := tokens.open("2VDc25rGfophU5UPthTlNUxKJm47OSm_T3LwYO26rb6DgQZb7k2612fIhADHghD06CDGAyMoVdU", "data")
	if err != nil || key != "api key" || created != "2026-01-02T03:04:05Z" {
		t.Errorf("got %q, %q, %v", key, created, err)
	}
}

func TestVolumeTokensOpenDuringARotation(t *testing.T) {
	before, err1 := newVolumeTokens("old", "")
	during, err2 := newVolumeTokens("new", "old")
	after, err3 := newVolumeTokens("new", "")
	unkeyed, err4 := newVolumeTokens("")
	if err := errors.Join(err1, err2, err3, err4); err != nil {
		t.Fatal(err)
	}
	for i, c := range []struct {
		from, to volumeTokens
		opens    bool
	}{{before, during, true}, {during, after, true}, {before, after, false}, {unkeyed, after, false}} {
		if _, _, err := c.to.open(c.from.sealFor("key", "data", "note"), "data"); (err == nil) != c.opens {
			t.Errorf("case %d: %v", i, err)
		}
	}
}
