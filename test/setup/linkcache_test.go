package setup

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/tier"
)

func TestLinkCacheServesOnlyCurrentBinaries(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	root := t.TempDir()
	script, err := os.ReadFile("../../scripts/link-cache.sh")
	must(t, err)
	write(t, filepath.Join(root, "scripts/link-cache.sh"), string(script))
	write(t, filepath.Join(root, "go.mod"), "module example\n\ngo 1.26\n")
	write(t, filepath.Join(root, "a_test.go"), "package a\n\nimport \"example/b\"\n\nfunc init() { println(b.Word()) }\n")
	expect := func(word string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "go", "test", "-trimpath", "-vet=off", "-count=1", "-v", "-toolexec", root+"/scripts/link-cache.sh", ".")
		cmd.Dir, cmd.Env = root, append(os.Environ(), "CGO_ENABLED=0", "LINK_CACHE="+root+"/links")
		if out, err := cmd.CombinedOutput(); err != nil || !strings.HasPrefix(string(out), word+"\n") {
			t.Fatalf("got %q (%v), want %s", out, err, word)
		}
	}
	for _, word := range []string{"first", "second"} {
		write(t, filepath.Join(root, "b/b.go"), "package b\n\n//go:noinline\nfunc Word() string { return \""+word+"\" }\n")
		expect(word)
		expect(word)
	}

	kept, err := filepath.Glob(root + "/links/*/*/*")
	if err != nil || len(kept) != 1 {
		t.Fatalf("the cache has %q (%v), want one binary", kept, err)
	}
	write(t, kept[0], "#!/bin/sh\necho cached\n")
	expect("cached")
}
