package guest

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"connectrpc.com/connect"

	"github.com/paddock-dev/paddock/internal/sandboxes/envdpb"
	"github.com/paddock-dev/paddock/test/linktree"
	"github.com/paddock-dev/paddock/test/tier"
)

// fileCall is a call of the file API, and the system calls that must have the same result and effect.
type fileCall struct {
	name   string
	api    func(b *testbed, p, q string) (string, error)
	system func(p, q string) (string, error)
}

var fileCalls = []fileCall{
	{"read", func(b *testbed, p, _ string) (string, error) { return b.plain("GET", fileURL(p), "") }, func(p, _ string) (string, error) {
		data, err := os.ReadFile(p)
		return string(data), err
	}},
	{"write", func(b *testbed, p, _ string) (string, error) {
		_, err := b.plain("POST", fileURL(p), "written")
		return "", err
	}, func(p, _ string) (string, error) { return "", systemWrite(p, []byte("written")) }},
	{"stat", func(b *testbed, p, _ string) (string, error) {
		e, err := b.stat(p)
		return fmt.Sprint(e.GetIsSymlink(), e.GetPermissions(), sameEntry(e.GetPath(), p)), err
	}, func(p, _ string) (string, error) {
		link, err := os.Lstat(p)
		if err != nil {
			return "", err
		}
		info, err := os.Stat(p)
		if err != nil {
			info = link
		}
		return fmt.Sprint(link.Mode()&os.ModeSymlink != 0, info.Mode().String(), true), nil
	}},
	{"list", func(b *testbed, p, _ string) (names string, _ error) {
		a, err := b.file.ListDir(b.t.Context(), connect.NewRequest(&envdpb.ListDirRequest{Path: p}))
		if err != nil {
			return "", err
		}
		for _, e := range a.Msg.GetEntries() {
			names += fmt.Sprint(e.GetName(), sameEntry(e.GetPath(), p+"/"+e.GetName()))
		}
		return names, nil
	}, func(p, _ string) (names string, _ error) {
		list, err := os.ReadDir(p)
		for _, e := range list {
			names += fmt.Sprint(e.Name(), true)
		}
		return names, err
	}},
	{"mkdir", func(b *testbed, p, _ string) (string, error) {
		_, err := b.file.MakeDir(b.t.Context(), connect.NewRequest(&envdpb.MakeDirRequest{Path: p}))
		if connect.CodeOf(err) == connect.CodeAlreadyExists { // clients take it for success
			err = nil
		}
		return "", err
	}, func(p, _ string) (string, error) {
		return "", withParents(strings.TrimRight(p, "/"), func() error {
			if info, err := os.Stat(p); err == nil && info.IsDir() {
				return nil
			}
			if endsInDots(p) {
				return errRefused
			}
			return syscall.Mkdir(p, 0o755)
		})
	}},
	{"move", func(b *testbed, p, q string) (string, error) {
		_, err := b.file.Move(b.t.Context(), connect.NewRequest(&envdpb.MoveRequest{Source: p, Destination: q}))
		return "", err
	}, func(p, q string) (string, error) {
		if endsInDots(p) || endsInDots(q) {
			return "", errRefused
		}
		if _, err := os.Lstat(p); err != nil {
			return "", err
		}
		return "", withParents(strings.TrimRight(q, "/"), func() error { return syscall.Rename(p, q) })
	}},
	{"remove", func(b *testbed, p, _ string) (string, error) {
		_, err := b.file.Remove(b.t.Context(), connect.NewRequest(&envdpb.RemoveRequest{Path: p}))
		return "", err
	}, func(p, _ string) (string, error) {
		if endsInDots(p) {
			return "", errRefused
		}
		if _, err := os.Lstat(strings.TrimRight(p, "/")); errors.Is(err, syscall.ENOENT) || errors.Is(err, syscall.ENOTDIR) {
			return "", nil // as for rm -f
		}
		if err := syscall.Unlink(p); !errors.Is(err, syscall.EISDIR) {
			return "", err
		}
		dir, err := filepath.EvalSymlinks(p)
		return "", errors.Join(err, os.RemoveAll(dir))
	}},
	{"compose", func(b *testbed, p, q string) (string, error) {
		body, _ := json.Marshal(composeRequest{SourcePaths: []string{p}, Destination: q})
		if _, err := b.plain("POST", "/files/compose", string(body)); err != nil {
			return "", err
		}
		data, err := os.ReadFile(q)
		return string(data), err
	}, func(p, q string) (string, error) {
		data, err := os.ReadFile(p)
		if err != nil || systemWrite(q, data) != nil {
			return "", errRefused
		}
		// The source is removed, unless the destination needs it.
		dir, name := filepath.Split(p)
		dir, err = filepath.EvalSymlinks(dir)
		source, aside := filepath.Join(dir, name), filepath.Join(dir, "aside")
		err = errors.Join(err, os.Rename(source, aside))
		if _, lost := os.Stat(q); lost != nil {
			return string(data), errors.Join(err, os.Rename(aside, source))
		}
		return string(data), errors.Join(err, os.Remove(aside))
	}},
}

// errRefused stands for any error.
var errRefused = errors.New("refused")

var errnoWords = map[syscall.Errno]string{
	syscall.ENOENT: "does not exist", syscall.ENOTDIR: "not a directory", syscall.EISDIR: "is a directory", syscall.ELOOP: "loop",
	syscall.EEXIST: "already exists", syscall.ENOTEMPTY: "not empty", syscall.EINVAL: "not a valid path",
}

func endsInDots(p string) bool { return strings.Trim(filepath.Base(p), ".") == "" }

// sameEntry reports whether a path in a response names the file that was requested.
func sameEntry(reported, requested string) bool {
	want, err := os.Lstat(requested)
	link, _ := os.Lstat(reported)
	target, _ := os.Stat(reported)
	return err == nil && (os.SameFile(want, link) || os.SameFile(want, target))
}

// makeParents does what mkdir -p does for the directory of p, and returns what it has created.
func makeParents(p string) (created []string) {
	for i := range p {
		if p[i] == '/' && syscall.Mkdir(p[:i], 0o755) == nil {
			created = append([]string{p[:i]}, created...)
		}
	}
	return created
}

// withParents calls do with the parents of p in place, and removes them again if it fails.
func withParents(p string, do func() error) error {
	created := makeParents(p)
	err := do()
	for i := 0; i < len(created) && err != nil; i++ {
		_ = syscall.Rmdir(created[i])
	}
	return err
}

func systemWrite(p string, data []byte) error {
	if endsInDots(p) || strings.HasSuffix(p, "/") {
		return errRefused
	}
	makeParents(p)
	err := os.WriteFile(p, data, 0o644)
	if link, _ := os.Lstat(p); err != nil && link != nil && link.Mode()&os.ModeSymlink != 0 {
		return errRefused // its target may end in a slash and also be missing or loop, so several errors fit
	}
	return err
}

// plain sends a plain request, and returns the body or an error with its status.
func (b *testbed) plain(method, path, body string) (string, error) {
	status, text, _ := b.call(method, path, strings.NewReader(body), nil)
	if status != http.StatusOK {
		return "", fmt.Errorf("%d %s", status, text)
	}
	return text, nil
}

func TestFileAPIMatchesSystemCalls(t *testing.T) {
	b := newTestbed(t)
	defer syscall.Umask(syscall.Umask(0o022))
	// Linux follows 40 links, each of which can go up once, so no path leaves these directories.
	deep := strings.Repeat("/d", 44)
	trees := b.onTmpfs("size=16m,mode=755")
	for n := range tier.Rounds(20, 400, 4000) {
		seed := tier.Seed(t) + uint64(n)
		api, system := filepath.Join(trees, "api"), filepath.Join(trees, "sys")
		for _, top := range []string{api, system} {
			check(t, errors.Join(os.RemoveAll(top), linktree.Make(rand.New(rand.NewPCG(seed, 0)), top+deep, top+deep)))
		}
		describe := func(top string) string {
			text, err := linktree.Describe(top, false)
			check(t, err)
			return strings.NewReplacer(top+deep, "ROOT", deep, "", deep[2:], "/..").Replace(text)
		}
		r, before := rand.New(rand.NewPCG(seed, 1)), describe(system)
		for range 20 {
			c, p, q := fileCalls[r.IntN(len(fileCalls))], linktree.Path(r, 3), linktree.Path(r, 3)
			want, wantErr := c.system(system+deep+"/"+p, system+deep+"/"+q)
			got, err := c.api(b, api+deep+"/"+p, api+deep+"/"+q)
			errno, _ := errors.AsType[syscall.Errno](wantErr)
			after, actual := describe(system), describe(api)
			if (err == nil) != (wantErr == nil) || err == nil && got != want || err != nil && !strings.Contains(err.Error(), errnoWords[errno]) || actual != after {
				t.Errorf("seed %d: %s %q (%q) gave %q, %v; want %q, %v\nbefore:\n%safter:\n%swant:\n%s", seed, c.name, p, q, got, err, want, wantErr, shallow(before), shallow(actual), shallow(after))
				break
			}
			before = after
		}
	}
}

// shallow omits the directories above a tree from its description.
func shallow(description string) (text string) {
	for line := range strings.Lines(description) {
		if name, _, _ := strings.Cut(line, " "); !strings.HasSuffix(name, "/d") {
			text += line
		}
	}
	return text
}

func TestErrorsBelowAndOverFiles(t *testing.T) {
	b := newTestbed(t)
	check(t, errors.Join(os.WriteFile(filepath.Join(b.home, "file"), nil, 0o644), os.Symlink("none", filepath.Join(b.home, "dangling"))))
	for _, path := range []string{"file", "file/", "dangling"} {
		_, err := b.file.MakeDir(t.Context(), connect.NewRequest(&envdpb.MakeDirRequest{Path: path}))
		if wantCode(t, err, connect.CodeInvalidArgument, "invalid_input"); !strings.Contains(err.Error(), "already exists") {
			t.Errorf("MakeDir %s: %v", path, err)
		}
	}
	if status, text, _ := b.call("GET", fileURL("file/x"), nil, nil); status != http.StatusBadRequest || !strings.Contains(text, "not a directory") {
		t.Errorf("read: %d %s", status, text)
	}
	_, err := b.stat("file/x") // the SDKs' exists() must return false
	wantCode(t, err, connect.CodeNotFound, "file_not_found")
}

func TestGzipKeepsTheContentType(t *testing.T) {
	b := newTestbed(t)
	for name, text := range map[string]string{"a.svg": "<svg/>", "empty.svg": "", "page": "<html>", "binary": "\x00\x01"} {
		check(t, os.WriteFile(filepath.Join(b.home, name), []byte(text), 0o644))
		_, _, plain := b.call("GET", fileURL(name), nil, nil)
		_, _, zipped := b.call("GET", fileURL(name), nil, map[string]string{"Accept-Encoding": "gzip"})
		got := zipped.Get("Content-Type")
		if got != plain.Get("Content-Type") || zipped.Get("Content-Encoding") != "gzip" || strings.HasSuffix(name, ".svg") && got != "image/svg+xml" {
			t.Errorf("%s: %v, and without gzip %v", name, zipped, plain)
		}
	}
}

func TestWatchFollowsLinksBeforeDots(t *testing.T) {
	b := newTestbed(t)
	check(t, errors.Join(os.MkdirAll(filepath.Join(b.home, "real/sub"), 0o755), os.Symlink("real/sub", filepath.Join(b.home, "link"))))
	w, err := (&fileAPI{b.g}).watcher("", &envdpb.WatchDirRequest{Path: "link/../"})
	check(t, err)
	defer w.inotify.Close()
	if want := filepath.Join(b.home, "real"); w.dir != want {
		t.Errorf("it watches %s, want %s", w.dir, want)
	}
}

// A path through a missing directory does not make its existing end a new directory.
func TestFailedUnpackKeepsAnExistingDirectory(t *testing.T) {
	b := newTestbed(t)
	kept := filepath.Join(b.home, "there/kept")
	check(t, errors.Join(os.Mkdir(filepath.Dir(kept), 0o755), os.WriteFile(kept, nil, 0o644)))
	for _, path := range []string{"new/../there", "new/deeper"} {
		status, text, _ := b.call("PUT", archiveURL(path), strings.NewReader("no archive"), nil)
		list, err := os.ReadDir(b.home)
		if _, keptErr := os.Stat(kept); status != http.StatusBadRequest || err != nil || keptErr != nil || len(list) != 1 {
			t.Errorf("%s: %d %s; %v, %v, %v", path, status, text, list, err, keptErr)
		}
	}
}
