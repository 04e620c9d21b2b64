package gitrepo

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestName(t *testing.T) {
	root, long := t.TempDir(), strings.Repeat("é", 120)
	script := exec.Command("sh", "-ec", `
		git init -q shop; mkdir shop/src; ln -s shop/src link
		git -C shop -c user.name=T -c user.email=t@localhost commit -q --allow-empty -m first
		git -C shop worktree add -q ../topic
		git init -q --bare site.git; git init -q "$(printf 'a\nb\377')"; git init -q "$0"`, long)
	script.Dir, script.Env = root, []string{"PATH=" + os.Getenv("PATH")}
	if out, err := script.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for dir, want := range map[string]string{
		"shop": "shop", "shop/src": "shop", "link": "shop", "topic": "shop", "site.git": "site", "a\nb\xff": "a b\ufffd", long: long[:maxName],
	} {
		if got := Name(t.Context(), filepath.Join(root, dir)); got != want {
			t.Errorf("Name(%q) = %q, want %q", dir, got, want)
		}
	}
}
