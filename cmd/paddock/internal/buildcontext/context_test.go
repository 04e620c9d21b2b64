package buildcontext

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/templates/buildplan"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// tree makes files, and links written as NAME>TARGET.
func tree(t *testing.T, names ...string) *os.Root {
	t.Helper()
	root, err := os.OpenRoot(t.TempDir())
	check(t, err)
	t.Cleanup(func() { check(t, root.Close()) })
	for _, name := range names {
		name, target, isLink := strings.Cut(name, ">")
		check(t, root.MkdirAll(filepath.Dir(name), 0o755))
		if isLink {
			check(t, root.Symlink(target, name))
		} else {
			check(t, root.WriteFile(name, []byte(name), 0o644))
		}
	}
	return root
}

func TestSelect(t *testing.T) {
	t.Parallel()
	root := tree(t, "go.mod", "go.sum", "src/a.go", "src/a.log", "deps/x/big", "deps/x/keep", "deps/y/big",
		"current>v/[1]", "v/[1]/f", "v/2/f", "etc/localtime>/usr/share/zoneinfo/UTC", "bad/out>../../secret", "loop>loop")
	ignore := []string{"**/*.log", "deps", "!deps/*/keep"}
	for source, want := range map[string]string{
		"go.*":           "go.mod go.sum",
		"../go.mod":      "go.mod",
		"/src/":          "src/ src/a.go",
		"deps":           "deps/ deps/x/ deps/x/keep",
		"current/f":      "current v/ v/[1]/ v/[1]/f",
		"v/*/f":          "v/ v/2/ v/2/f v/[1]/ v/[1]/f",
		"etc":            "etc/ etc/localtime",
		"none*":          "",
		"none":           `line 7: "none" is not in the build context`,
		"go.mod/x":       `line 7: "go.mod/x" is not in the build context`,
		"src/a.log":      `line 7: "src/a.log" is excluded by .dockerignore`,
		"deps/y":         `line 7: "deps/y" is excluded by .dockerignore`,
		"etc/localtime":  `line 7: the link "etc/localtime" leads out of the build context`,
		"bad":            `line 7: the link "bad/out" leads out of the build context`,
		"bad/out/passwd": `line 7: the link "bad/out" leads out of the build context`,
		"loop":           `line 7: "loop" is part of a loop of links`,
	} {
		need := buildplan.Need{Where: "line 7", Path: source}
		c, err := Select(t.Context(), root, ignore, []buildplan.Need{need, need})
		if err != nil {
			if want == "" || !strings.HasPrefix(err.Error(), want) {
				t.Errorf("%s: %v, want %s", source, err, want)
			}
			continue
		}
		var names []string
		for _, a := range c.Archives() {
			var b bytes.Buffer
			_, err := a.Write(t.Context(), &b)
			check(t, err)
			r := tar.NewReader(&b)
			for h, err := r.Next(); err == nil; h, err = r.Next() {
				names = append(names, h.Name)
			}
		}
		if got := strings.Join(names, " "); got != want {
			t.Errorf("%s: %q, want %q", source, got, want)
		}
	}
}

func TestAChangeAffectsOneArchive(t *testing.T) {
	t.Parallel()
	root := tree(t)
	for i := range 24 {
		check(t, root.WriteFile(fmt.Sprint("f", i), make([]byte, 1<<20), 0o644))
	}
	digests := func() (all [][sha256.Size]byte) {
		c, err := Select(t.Context(), root, nil, []buildplan.Need{{Path: "."}})
		check(t, err)
		for _, a := range c.Archives() {
			var b bytes.Buffer
			_, err := a.Write(t.Context(), &b)
			check(t, err)
			all = append(all, sha256.Sum256(b.Bytes()))
		}
		return all
	}
	before := digests()
	check(t, root.WriteFile("f11a", []byte("new"), 0o644))
	check(t, root.Chtimes("f9", time.Time{}, time.Unix(1, 0)))
	changed := slices.DeleteFunc(digests(), func(sum [sha256.Size]byte) bool { return slices.Contains(before, sum) })
	if len(before) < 3 || len(changed) != 1 {
		t.Errorf("%d of %d archives changed", len(changed), len(before))
	}
}

func TestReadDockerfile(t *testing.T) {
	t.Parallel()
	root := tree(t, "Containerfile", "other", "other.dockerignore")
	check(t, root.WriteFile(".dockerignore", []byte("\ufeff/a \r\n# b\r\n!c\rd"), 0o644))
	for file, want := range map[string]string{"": "Containerfile [a !c d]", "-": "piped [a !c d]", root.Name() + "/other": "other [other.dockerignore]"} {
		text, ignore, err := ReadDockerfile(root.Name(), file, strings.NewReader("piped"))
		if got := fmt.Sprint(text, " ", ignore); err != nil || got != want {
			t.Errorf("%q: %s, %v; want %s", file, got, err, want)
		}
	}
}

func TestMisnamedFilesAreReported(t *testing.T) {
	t.Parallel()
	for name, refused := range map[string]bool{".dockerignore.txt": true, ".DockerIgnore": true, ".containerignore": true, ".dockerignore": false, ".gitignore": false} {
		root := tree(t, "DockerFile", name)
		_, err := Select(t.Context(), root, nil, []buildplan.Need{{Path: "."}})
		if (err != nil) != refused || refused && !strings.Contains(err.Error(), name) {
			t.Errorf("%s: got %v", name, err)
		}
		if _, _, err := ReadDockerfile(root.Name(), "", nil); err == nil || !strings.Contains(err.Error(), "DockerFile") {
			t.Errorf("got %v, want an error that names DockerFile", err)
		}
	}
}
