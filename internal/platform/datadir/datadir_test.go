package datadir_test

import (
	"bufio"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/clientfile"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/datadir"
	"github.com/paddock-dev/paddock/internal/platform/textfile/textfiletest"
)

// With LOCK_DIR set, the test binary acts as a child process: it takes the lock, prints a line, and waits
// for its standard input to close.
func TestMain(m *testing.M) {
	if path := os.Getenv("LOCK_DIR"); path != "" {
		d, err := datadir.Open(path)
		if err == nil {
			_, err = d.Lock("master")
		}
		if err != nil {
			os.Exit(1)
		}
		_, _ = os.Stdout.WriteString("locked\n")
		_, _ = os.Stdin.Read(make([]byte, 1))
		os.Exit(0)
	}
	os.Exit(m.Run())
}

func open(t *testing.T, path string) *datadir.Dir {
	t.Helper()
	d, err := datadir.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func mode(t *testing.T, path string) os.FileMode {
	t.Helper()
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	return info.Mode().Perm()
}

func TestOpenRestrictsPermissions(t *testing.T) {
	for name, prepare := range map[string]func(path string) error{
		"new":                      func(string) error { return nil },
		"empty":                    func(p string) error { return os.Mkdir(p, 0o755) },
		"existing, world-readable": func(p string) error { return os.MkdirAll(filepath.Join(p, "secrets"), 0o755) },
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "data")
			if err := prepare(path); err != nil {
				t.Fatal(err)
			}
			open(t, path)
			for _, p := range []string{path, filepath.Join(path, "secrets")} {
				if m := mode(t, p); m != 0o700 {
					t.Errorf("%s has mode %o", p, m)
				}
			}
		})
	}
}

func TestOpenRejectsUnusablePaths(t *testing.T) {
	full := filepath.Join(t.TempDir(), "full")
	if err := os.MkdirAll(filepath.Join(full, "unrelated"), 0o755); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{full, file, filepath.Join(file, "below"), "/proc/paddock"} {
		for name, err := range map[string]error{"check": datadir.Check(path), "open": errOf(datadir.Open(path))} {
			if !errors.Is(err, fault.DataDirUnusable) || !strings.Contains(err.Error(), path) {
				t.Errorf("%s %s: %v, want data_dir_unusable", name, path, err)
			}
		}
	}
	if m := mode(t, full); m != 0o755 {
		t.Errorf("the mode of an unrelated directory changed to %o", m)
	}
}

func errOf(_ *datadir.Dir, err error) error { return err }

func TestCheckChangesNothing(t *testing.T) {
	root := t.TempDir()
	empty := filepath.Join(root, "empty")
	if err := os.Mkdir(empty, 0o755); err != nil {
		t.Fatal(err)
	}
	open(t, filepath.Join(root, "ours"))
	for _, path := range []string{empty, filepath.Join(root, "ours"), filepath.Join(root, "not/there/yet")} {
		if err := datadir.Check(path); err != nil {
			t.Errorf("%s: %v", path, err)
		}
	}
	if m := mode(t, empty); m != 0o755 {
		t.Errorf("the mode became %o", m)
	}
	left, err := os.ReadDir(empty)
	if _, gone := os.Stat(filepath.Join(root, "not")); err != nil || len(left) > 0 || gone == nil {
		t.Errorf("Check created files: %v, %v", left, err)
	}
	if got := datadir.ExistingAncestor(filepath.Join(root, "not/there/yet")); got != root {
		t.Errorf("ExistingAncestor = %s, want %s", got, root)
	}
}

func TestOpenRemovesStaleTempFiles(t *testing.T) {
	path := t.TempDir()
	open(t, path)
	old, recent := filepath.Join(path, "secrets/.new-1"), filepath.Join(path, ".probe-2")
	for _, p := range []string{old, recent} {
		if err := os.WriteFile(p, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	before := time.Now().Add(-time.Hour)
	if err := os.Chtimes(old, before, before); err != nil {
		t.Fatal(err)
	}
	open(t, path)
	if _, err := os.Stat(old); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the stale file was not removed: %v", err)
	}
	if _, err := os.Stat(recent); err != nil {
		t.Errorf("the recent file was removed: %v", err)
	}
}

func TestLockIsExclusive(t *testing.T) {
	path := t.TempDir()
	c := exec.Command(os.Args[0])
	c.Env = append(os.Environ(), "LOCK_DIR="+path)
	in, err := c.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := c.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	if line, _ := bufio.NewReader(out).ReadString('\n'); line != "locked\n" {
		t.Fatalf("the child printed %q", line)
	}
	d := open(t, path)
	if _, err := d.Lock("master"); !errors.Is(err, fault.DataDirLocked) || !strings.Contains(err.Error(), "process "+strconv.Itoa(c.Process.Pid)) {
		t.Errorf("while the child holds the lock: %v", err)
	}
	if pid := datadir.Holder(path, "master"); pid != c.Process.Pid {
		t.Errorf("Holder = %d, want %d", pid, c.Process.Pid)
	}
	if pid := datadir.Holder(path, "cubelet"); pid != 0 {
		t.Errorf("Holder of a free lock = %d, want 0", pid)
	}
	release, err := d.Lock("cubelet")
	if err != nil {
		t.Errorf("another role: %v", err)
	} else if err := release(); err != nil {
		t.Error(err)
	}
	// A killed process leaves no lock.
	if err := c.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = c.Wait() // it was killed
	_ = in.Close()
	if pid := datadir.Holder(path, "master"); pid != 0 {
		t.Errorf("Holder after the kill = %d, want 0", pid)
	}
	release, err = d.Lock("master")
	if err != nil {
		t.Fatalf("after the child was killed: %v", err)
	}
	if _, err := d.Lock("master"); !errors.Is(err, fault.DataDirLocked) {
		t.Errorf("twice in one process: %v", err)
	}
	if err := release(); err != nil {
		t.Fatal(err)
	}
	release, err = d.Lock("master")
	if err != nil {
		t.Errorf("after release: %v", err)
	} else if err := release(); err != nil {
		t.Error(err)
	}
}

func TestSecretsAreGeneratedOnce(t *testing.T) {
	path := t.TempDir()
	var group sync.WaitGroup
	got := make([]config.Auth, 16)
	for i := range got {
		group.Go(func() {
			d, err := datadir.Open(path)
			if err == nil {
				got[i], err = d.Secrets(config.Auth{})
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
	group.Wait()
	for _, a := range got {
		if a != got[0] {
			t.Fatal("two callers have different secrets")
		}
	}
	if !regexp.MustCompile(`^e2b_[0-9a-f]{40}$`).MatchString(got[0].APIKey.Reveal()) {
		t.Error("the API key is not in E2B's format")
	}
	if len(got[0].CallbackToken) != 64 || len(got[0].HostToken) != 64 || got[0].CallbackToken == got[0].HostToken {
		t.Error("want two distinct tokens of 64 digits")
	}
	c := config.Default()
	c.Auth = got[0]
	if err := c.Validate(); err != nil && strings.Contains(err.Error(), "auth.") {
		t.Errorf("Validate rejected the generated secrets: %v", err)
	}
	files, _ := filepath.Glob(filepath.Join(path, "secrets", "*"))
	if len(files) != 3 {
		t.Errorf("files %v, want 3 and nothing left over", files)
	}
	for _, f := range files {
		if m := mode(t, f); m != 0o600 {
			t.Errorf("%s has mode %o", f, m)
		}
	}
}

func TestConfiguredSecretsArePreserved(t *testing.T) {
	d := open(t, t.TempDir())
	a, err := d.Secrets(config.Auth{APIKey: "given"})
	if err != nil || a.APIKey != "given" || a.HostToken == "" {
		t.Errorf("%v: %q", err, a.APIKey.Reveal())
	}
	if _, err := os.Stat(filepath.Join(d.Path, "secrets/api-key")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a configured key was written to disk: %v", err)
	}
	token := filepath.Join(d.Path, "secrets/host-token")
	if err := os.WriteFile(token, []byte("\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := d.Secrets(config.Auth{}); !errors.Is(err, fault.DataDirUnusable) {
		t.Errorf("an empty secret: %v", err)
	}
}

func TestClientSettings(t *testing.T) {
	d := open(t, t.TempDir())
	if _, err := clientfile.Master.Read(d.Path); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("before: %v", err)
	}
	for _, want := range []clientfile.Settings{{Address: "http://a:1", APIKey: "k1"}, {Address: "http://b:2", APIKey: "k2"}} {
		if err := clientfile.Master.Write(d.Path, want); err != nil {
			t.Fatal(err)
		}
		got, err := clientfile.Master.Read(d.Path)
		if err != nil || got != want {
			t.Errorf("%v: %+v, want %+v", err, got, want)
		}
	}
	path := filepath.Join(d.Path, "cli.json")
	if m := mode(t, path); m != 0o600 {
		t.Errorf("mode %o", m)
	}
	if err := os.WriteFile(path, []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := clientfile.Master.Read(d.Path); !errors.Is(err, fault.DataDirUnusable) {
		t.Errorf("broken: %v", err)
	}
}

func TestEncryptionKeyIsGeneratedOnce(t *testing.T) {
	path := t.TempDir()
	first, errFirst := open(t, path).EncryptionKey()
	again, errAgain := open(t, path).EncryptionKey()
	other, errOther := open(t, t.TempDir()).EncryptionKey()
	if err := errors.Join(errFirst, errAgain, errOther); err != nil || len(first) < 32 || again != first || other == first {
		t.Errorf("%d bytes, stable: %t, unique: %t, error: %v", len(first), again == first, other != first, err)
	}
}

func TestSecretsSavedByAnEditor(t *testing.T) {
	for name, text := range textfiletest.Forms("e2b_0123456789abcdef\n") {
		d, err := datadir.Open(t.TempDir())
		if err == nil {
			err = os.MkdirAll(filepath.Join(d.Path, "secrets"), 0o700)
		}
		for _, file := range []string{"api-key", "callback-token", "encryption-key"} {
			err = errors.Join(err, os.WriteFile(filepath.Join(d.Path, "secrets", file), []byte(text), 0o600))
		}
		if err != nil {
			t.Fatal(err)
		}
		auth, err := d.Secrets(config.Auth{})
		if err != nil || auth.APIKey != "e2b_0123456789abcdef" {
			t.Errorf("%s: the API key is %q, %v", name, auth.APIKey.Reveal(), err)
		}
		if auth.CallbackToken.Reveal() != strings.TrimSpace(text) {
			t.Errorf("%s: the callback token changed", name)
		}
		// Stored data may be encrypted with exactly these bytes.
		key, err := d.EncryptionKey()
		reloaded, _, errReloaded := d.EncryptionKeys()
		if key.Reveal() != strings.TrimSpace(text) || reloaded != key {
			t.Errorf("%s: the encryption key changed: %v, %v", name, err, errReloaded)
		}
		if len(d.EncryptionKeyNotices()) != 1 {
			t.Errorf("%s: there is no notice about the encryption key", name)
		}
	}
}
