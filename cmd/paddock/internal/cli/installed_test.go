package cli

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/paddock-dev/paddock/internal/platform/textfile/textfiletest"
)

func TestEnvFileLineEnds(t *testing.T) {
	for _, end := range []string{"\n", "\r\n", "\r"} {
		file := filepath.Join(t.TempDir(), "paddock.env")
		if err := os.WriteFile(file, []byte("# comment"+end+"A=1"+end+"B='2'"+end), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := ReadEnvFile(file); err != nil || !slices.Equal(got, []string{"A=1", "B=2"}) {
			t.Errorf("with %q: %q, %v", end, got, err)
		}
	}
}

func TestEnvFileEncodings(t *testing.T) {
	forms := textfiletest.Forms("A=1\nB='é'\n")
	forms["two files joined"] = "A=1\n\ufeffB='é'\n"
	for name, text := range forms {
		file := filepath.Join(t.TempDir(), "paddock.env")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := ReadEnvFile(file); err != nil || !slices.Equal(got, []string{"A=1", "B=é"}) {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}
