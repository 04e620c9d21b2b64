package blob_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/test/testkit"
)

// conformance tests the stores that open returns, each fresh and empty.
func conformance(t *testing.T, open func(t *testing.T) blob.Store) {
	for name, test := range map[string]func(*testing.T, blob.Store){
		"PutThenRead":         putThenRead,
		"CheckedPut":          checkedPut,
		"Verify":              verify,
		"PutReplaces":         putReplaces,
		"SeekAndRead":         seekAndRead,
		"AbsentIsNotFound":    absentIsNotFound,
		"RemoveIsIdempotent":  removeIsIdempotent,
		"KeysAreChecked":      keysAreChecked,
		"CancelStoresNothing": cancelStoresNothing,
		"NoFileStoresNothing": noFileStoresNothing,
		"ReplaceIsAtomic":     replaceIsAtomic,
		"OpenOutlivesAPut":    openOutlivesAPut,
		"ListNamesEachKey":    listNamesEachKey,
		"Streams":             streams,
		"FreeIsPositive":      freeIsPositive,
	} {
		t.Run(name, func(t *testing.T) { test(t, open(t)) })
	}
}

func write(t *testing.T, body string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "new.ext4")
	if err := os.WriteFile(path, []byte(body), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func put(t *testing.T, s blob.Store, key, body string) {
	t.Helper()
	if err := s.PutFile(t.Context(), key, write(t, body)); err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, s blob.Store, key string) string {
	t.Helper()
	r, info, err := s.Open(t.Context(), key)
	if err != nil {
		t.Fatal(err)
	}
	b, err := io.ReadAll(r)
	if err := errors.Join(err, r.Close()); err != nil {
		t.Fatal(err)
	}
	if info.Size != int64(len(b)) {
		t.Errorf("info says %d bytes, %d were read", info.Size, len(b))
	}
	return string(b)
}

func putThenRead(t *testing.T, s blob.Store) {
	body := strings.Repeat("0123456789abcdef", 1<<16)
	path := write(t, body)
	if err := s.PutFile(t.Context(), "rfs-1.ext4", path); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(path); !os.IsNotExist(err) {
		t.Errorf("the file that was put is still there: %v", err)
	}
	if got := read(t, s, "rfs-1.ext4"); got != body {
		t.Errorf("read %d bytes that differ from the %d that were put", len(got), len(body))
	}
	info, err := s.Stat(t.Context(), "rfs-1.ext4")
	if err != nil || info.Size != int64(len(body)) || info.Modified.IsZero() {
		t.Errorf("stat %+v, %v", info, err)
	}
}

func streams(t *testing.T, s blob.Store) {
	for _, failure := range []error{nil, errors.New("the source failed")} {
		err := s.SetFrom(t.Context(), "a/b/c/k", func(w io.Writer) error {
			_, err := fmt.Fprint(w, "ok:", failure == nil)
			return errors.Join(err, failure)
		})
		if !errors.Is(err, failure) || errors.Is(err, fault.StoreUnavailable) {
			t.Fatalf("got %v, want %v", err, failure)
		}
	}
	for offset, want := range map[int64]string{0: "ok:", 3: "tru", 5: "ue", 9: ""} {
		r, err := s.GetRange(t.Context(), "a/b/c/k", offset, 3)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(r); errors.Join(err, r.Close()) != nil || string(got) != want {
			t.Errorf("at %d: %q, %v", offset, got, err)
		}
	}
	if _, err := s.GetRange(t.Context(), "absent", 0, 1); !errors.Is(err, fault.NotFound) {
		t.Error(err)
	}
}

func putReplaces(t *testing.T, s blob.Store) {
	put(t, s, "k", "first")
	put(t, s, "k", "second, longer")
	if got := read(t, s, "k"); got != "second, longer" {
		t.Errorf("read %q", got)
	}
}

func seekAndRead(t *testing.T, s blob.Store) {
	body := make([]byte, 1<<20)
	for i := range body {
		body[i] = byte(i / 4096)
	}
	put(t, s, "k", string(body))
	r, _, err := s.Open(t.Context(), "k")
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	for _, at := range []int64{500_000, 0, 1<<20 - 10} {
		if _, err := r.Seek(at, io.SeekStart); err != nil {
			t.Fatal(err)
		}
		b := make([]byte, 10)
		if _, err := io.ReadFull(r, b); err != nil || !bytes.Equal(b, body[at:at+10]) {
			t.Errorf("at %d: %v, %v", at, b, err)
		}
	}
	if end, err := r.Seek(0, io.SeekEnd); err != nil || end != 1<<20 {
		t.Errorf("end at %d, %v", end, err)
	}
}

func absentIsNotFound(t *testing.T, s blob.Store) {
	_, err := s.Stat(t.Context(), "none")
	if !errors.Is(err, fault.NotFound) {
		t.Errorf("stat: %v", err)
	}
	if _, _, err := s.Open(t.Context(), "none"); !errors.Is(err, fault.NotFound) {
		t.Errorf("open: %v", err)
	}
}

func removeIsIdempotent(t *testing.T, s blob.Store) {
	put(t, s, "k", "x")
	put(t, s, "other", "y")
	for range 2 {
		if err := s.Remove(t.Context(), "k"); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := s.Stat(t.Context(), "k"); !errors.Is(err, fault.NotFound) {
		t.Errorf("stat: %v", err)
	}
	if read(t, s, "other") != "y" {
		t.Error("another key was touched")
	}
}

func keysAreChecked(t *testing.T, s blob.Store) {
	for _, key := range []string{"", ".", "..", "../x", "a/../../x", "a/", ".put-1", "/a", "foreign"} {
		path := write(t, "x")
		_, _, openErr := s.Open(t.Context(), key)
		_, statErr := s.Stat(t.Context(), key)
		for _, err := range []error{s.PutFile(t.Context(), key, path), s.Remove(t.Context(), key), openErr, statErr} {
			if !errors.Is(err, fault.InvalidInput) {
				t.Errorf("key %q: %v", key, err)
			}
		}
		if _, err := os.Stat(path); err != nil {
			t.Errorf("key %q: the file was removed", key)
		}
	}
}

func cancelStoresNothing(t *testing.T, s blob.Store) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	// A store that only renames the file may finish without checking ctx.
	if err := s.PutFile(ctx, "k", write(t, strings.Repeat("x", 1<<20))); err == nil {
		if read(t, s, "k") == "" {
			t.Error("an empty file was stored")
		}
		return
	} else if !errors.Is(err, context.Canceled) {
		t.Errorf("error %v", err)
	}
	if _, err := s.Stat(t.Context(), "k"); !errors.Is(err, fault.NotFound) {
		t.Errorf("stat: %v", err)
	}
}

func noFileStoresNothing(t *testing.T, s blob.Store) {
	if err := s.PutFile(t.Context(), "k", filepath.Join(t.TempDir(), "none")); err == nil {
		t.Error("no error")
	}
	if _, err := s.Stat(t.Context(), "k"); !errors.Is(err, fault.NotFound) {
		t.Errorf("stat: %v", err)
	}
}

// replaceIsAtomic checks that a reader never sees a mixture of concurrent writes.
func replaceIsAtomic(t *testing.T, s blob.Store) {
	bodies := map[string]bool{}
	var list []string
	for i := range 4 {
		b := strings.Repeat(fmt.Sprintf("%08d", i), 1<<15)
		bodies[b], list = true, append(list, b)
	}
	put(t, s, "k", list[0])
	var files []string
	for i := range 12 {
		files = append(files, write(t, list[i%4]))
	}
	var writers sync.WaitGroup
	done := make(chan struct{})
	for w := range 3 {
		writers.Go(func() {
			for i := w; i < len(files); i += 3 {
				if err := s.PutFile(t.Context(), "k", files[i]); err != nil {
					t.Errorf("put: %v", err)
				}
			}
		})
	}
	go func() { writers.Wait(); close(done) }()
	for ended := false; !ended; {
		select {
		case <-done:
			ended = true
		default:
		}
		r, _, err := s.Open(t.Context(), "k")
		if err != nil {
			t.Fatal(err)
		}
		b, err := io.ReadAll(r)
		if err := errors.Join(err, r.Close()); err == nil && !bodies[string(b)] {
			t.Fatalf("read a mixture of %d bytes", len(b))
		}
	}
}

func openOutlivesAPut(t *testing.T, s blob.Store) {
	put(t, s, "k", "first")
	r, _, err := s.Open(t.Context(), "k")
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	put(t, s, "k", "after")
	b, err := io.ReadAll(r)
	// The read may fail, but must not mix old and new data.
	if err == nil && string(b) != "first" && string(b) != "after" {
		t.Errorf("read %q", b)
	}
}

func listNamesEachKey(t *testing.T, s blob.Store) {
	put(t, s, "nested/key", "x")
	put(t, s, "rfs-1.ext4", "x")
	put(t, s, "rfs-2.ext4", "yy")
	var keys []string
	err := s.List(t.Context(), "", func(key string, i blob.Info) error {
		if key == "rfs-2.ext4" && i.Size != 2 || i.Modified.IsZero() {
			t.Errorf("%s: %+v", key, i)
		}
		keys = append(keys, key)
		return nil
	})
	slices.Sort(keys)
	if err != nil || !slices.Equal(keys, []string{"rfs-1.ext4", "rfs-2.ext4"}) {
		t.Errorf("keys %v, %v", keys, err)
	}
	for pattern, want := range map[string][]string{"rfs-2*": {"rfs-2.ext4"}, "nest*": nil} {
		keys = nil
		err := s.List(t.Context(), pattern, func(key string, _ blob.Info) error { keys = append(keys, key); return nil })
		if err != nil || !slices.Equal(keys, want) {
			t.Errorf("%s: keys %v, %v", pattern, keys, err)
		}
	}
	stop := errors.New("enough")
	if err := s.List(t.Context(), "", func(string, blob.Info) error { return stop }); !errors.Is(err, stop) {
		t.Errorf("error %v", err)
	}
}

func freeIsPositive(t *testing.T, s blob.Store) {
	if n, err := s.Free(t.Context()); err != nil || n <= 0 {
		t.Errorf("%d bytes, %v", n, err)
	}
}

var must = testkit.Must

func wantFault(t *testing.T, err error, code *fault.Code) {
	t.Helper()
	if !errors.Is(err, code) {
		t.Errorf("got %v, want %s", err, code.Name)
	}
}

func objectOf(key, content string) blob.Object {
	return blob.Object{Key: key, Size: uint64(len(content)), SHA256: fmt.Sprintf("%x", sha256.Sum256([]byte(content)))}
}

func checkedPut(t *testing.T, s blob.Store) {
	ctx, content := t.Context(), strings.Repeat("0123456789", 20_000)
	o := objectOf("uploads/t/a", content)
	walk := func() (found map[string]time.Time) {
		found = map[string]time.Time{}
		must(t, s.List(ctx, "uploads/t", func(key string, i blob.Info) error { found[key] = i.Modified; return nil }))
		return found
	}
	wantFault(t, s.Put(ctx, o, strings.NewReader(content[1:]+"x")), fault.ChecksumMismatch)
	wantFault(t, s.Put(ctx, o, strings.NewReader(content[1:])), fault.InvalidInput)
	wantFault(t, s.Put(ctx, o, io.MultiReader(strings.NewReader(content[:99]), iotest.ErrReader(io.ErrUnexpectedEOF))), fault.InvalidInput)
	wantFault(t, s.Put(ctx, objectOf("uploads/../a", "x"), strings.NewReader("x")), fault.InvalidInput)
	_, _, err := s.Open(ctx, o.Key)
	wantFault(t, err, fault.NotFound)
	_, err = s.Stat(ctx, o.Key)
	wantFault(t, err, fault.NotFound)

	must(t, s.Put(ctx, o, strings.NewReader(content)))
	must(t, s.Put(ctx, objectOf("uploads/t2/a", "other"), strings.NewReader("other")))
	info, err := s.Stat(ctx, o.Key)
	if all := walk(); err != nil || info.Size != int64(len(content)) || len(all) != 1 || all[o.Key].Sub(info.Modified).Abs() > time.Second { // S3 may round
		t.Errorf("stat: %d, %s, %v; walk: %v", info.Size, info.Modified, err, all)
	}
	r, _, err := s.Open(ctx, o.Key)
	must(t, err)
	got, err := io.ReadAll(r)
	if must(t, errors.Join(err, r.Close())); string(got) != content {
		t.Errorf("read %d bytes that differ", len(got))
	}
	for range 2 {
		must(t, s.Remove(ctx, o.Key))
	}
	if len(walk()) != 0 {
		t.Errorf("left: %v", walk())
	}
}

func verify(t *testing.T, s blob.Store) {
	put(t, s, "file", "good")
	must(t, s.Put(t.Context(), objectOf("stream", "good"), strings.NewReader("good")))
	for _, key := range []string{"file", "stream", "none"} {
		for _, content := range []string{"good", "evil", "longer"} {
			if ok, err := s.Verify(t.Context(), objectOf(key, content)); err != nil || ok != (key != "none" && content == "good") {
				t.Errorf("%s as %q: %t, %v", key, content, ok, err)
			}
		}
	}
}
