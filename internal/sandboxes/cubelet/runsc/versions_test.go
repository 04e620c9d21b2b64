package runsc

import (
	"os"
	"path/filepath"
	"testing"
)

func TestTheProgramOfASandboxWithoutAVersion(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, FirstVersion), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	d := &Driver{root: dir, store: Store(dir), build: Build{Version: "paddock-new"}, loaded: map[string]*os.File{FirstVersion: os.Stdin}}
	for state, want := range map[string]string{
		`{"sandbox": {"pid": 7}}`:                   FirstVersion,
		`{"sandbox": {"pid": 7, "pidIdentity": 9}}`: "paddock-new",
	} {
		if err := os.WriteFile(filepath.Join(dir, stateOf("i1")), []byte(state), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := d.programOf("i1"); err != nil || got.version != want {
			t.Errorf("%s: got %q (%v), want %q", state, got.version, err, want)
		}
	}
}
