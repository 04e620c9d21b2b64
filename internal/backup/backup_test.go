package backup

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/platform/chunks"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/hostpolicy"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/volume"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/storetest"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newDir makes a directory with files whose content is their name.
func newDir(t *testing.T, names ...string) string {
	dir := t.TempDir()
	for _, name := range names {
		file := filepath.Join(dir, name)
		check(t, errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(name), 0o600)))
	}
	return dir
}

func options(t *testing.T, dir string, environ ...string) Options {
	l, err := config.Read(config.LoadOptions{Environ: append(environ, "PADDOCK_DATA_DIR="+dir)})
	check(t, err)
	return Options{Config: l}
}

func archiveOf(t *testing.T, o Options) []byte {
	var out bytes.Buffer
	_, err := Create(t.Context(), &out, o)
	check(t, err)
	return out.Bytes()
}

func restore(t *testing.T, archive []byte, dir string) (Manifest, error) {
	file := filepath.Join(t.TempDir(), "archive")
	check(t, os.WriteFile(file, archive, 0o600))
	return Restore(t.Context(), file, dir)
}

func list(t *testing.T, dir string) (names []string) {
	check(t, walk(dir, func(name string) error { names = append(names, name); return nil }))
	return names
}

func TestHostState(t *testing.T) {
	kept := []string{
		"artifacts/.store-id", "artifacts/a.ext4", "artifacts/b.ext4.manifest", "artifacts/chunks/0/0a",
		"saved-state/copy-1.record", "saved-state/sb-1.deleted",
		"saved-state/.store-id", "saved-state/chunks/0/0a", "saved-state/copy-1.manifest", "cubelet/volumes/free.generation", "cubelet/volumes/free.loan",
		"cubelet/images/a.ext4", "cubelet/quota.json", "cubelet/sandboxes/paused/kept-2/kept.json",
		"cubelet/sandboxes/paused/kept-2/layer.tar", "cubelet/snapshots/s/kept.json", "cubelet/volumes/free.ext4", "objects/revisions/r/bundle", "secrets/tls/ca.key",
	}
	from := newDir(t, append(kept,
		"saved-state/.owner-saved-state", "saved-state/packs/writers/copy-2.draft", "saved-state/packs/queue/any.copy-1.1",
		"artifacts/chunks/pending/1.sweep", "artifacts/chunks/pending/c.ext4.1.draft",
		"artifacts/.owner-artifact", "objects/.owner-object",
		"artifacts/.put-1", "layers/blob", "work/scratch", "master.lock", "cli.json", "cubelet/tag", "cubelet/revision", "cubelet/images/b.part",
		"cubelet/sandboxes/paused/runtime/state", "cubelet/sandboxes/torn/journal.json",
		"cubelet/snapshots/t.tmp/kept.json", "cubelet/snapshots/deleted/layer.tar", "cubelet/volumes/busy.ext4",
	)...)
	at := func(name string) string { return filepath.Join(from, name) }
	check(t, os.Link(at("cubelet/sandboxes/paused/kept-2/layer.tar"), at("cubelet/snapshots/s/layer.tar")))
	kernel := runtime.Process{PID: 1}
	for id, status := range map[string]journal.Status{
		"paused": {Kernel: kernel, Saved: &savedstate.State{Dir: "kept-2"}}, "running": {Kernel: kernel}, "throwaway": {Kernel: kernel}, "warm": {},
	} {
		spec := journal.Spec{ID: id, Throwaway: id == "throwaway"}
		if id == "running" {
			spec.Volumes = []volume.Mount{{ID: "busy"}}
		} else {
			spec.HostMounts = []hostpolicy.HostMount{{Source: "/srv/data"}}
		}
		check(t, journal.Journal{Dir: at(sandboxesDir)}.Put(journal.Entry{Spec: spec, Status: status}))
	}
	const size = 100 << 30
	free, err := os.OpenFile(at("cubelet/volumes/free.ext4"), os.O_WRONLY, 0)
	check(t, err)
	_, err = free.WriteAt([]byte("middle"), size/2)
	check(t, errors.Join(err, free.Truncate(size), free.Close()))
	busy, err := os.Open(at("cubelet/volumes/busy.ext4"))
	check(t, errors.Join(err, syscall.Flock(int(busy.Fd()), syscall.LOCK_EX)))
	defer busy.Close()

	o, to := options(t, from), t.TempDir()
	check(t, os.Mkdir(filepath.Join(to, lostAndFound), 0o700))
	m, err := restore(t, archiveOf(t, o), to)
	check(t, err)
	want := append(kept,
		"cubelet/sandboxes/paused/journal.json", "cubelet/snapshots/s/layer.tar", config.NodeIDFile, manifestName, configName,
	)
	if slices.Sort(want); !slices.Equal(list(t, to), want) {
		t.Errorf("restored %q\nwant     %q", list(t, to), want)
	}
	for _, what := range []string{"running sandbox running (its cubelet is not running)", "throwaway sandboxes (1: throwaway)", "/srv/data", "volume busy of sandbox running", "a database"} {
		if !strings.Contains(strings.Join(m.Omitted, "\n"), what) {
			t.Errorf("%q is not among the omissions %q", what, m.Omitted)
		}
	}
	entries, _, err := journal.Journal{Dir: filepath.Join(to, sandboxesDir)}.List()
	check(t, err)
	for _, e := range entries {
		if e.Kernel.PID != 0 || !e.Released || e.Saved == nil {
			t.Errorf("sandbox %s is not paused, or refers to a process or network of the old machine: %+v", e.ID, e.Status)
		}
	}
	var layer, volume syscall.Stat_t
	check(t, errors.Join(syscall.Stat(filepath.Join(to, "cubelet/snapshots/s/layer.tar"), &layer), syscall.Stat(filepath.Join(to, "cubelet/volumes/free.ext4"), &volume)))
	restored, err := os.Open(filepath.Join(to, "cubelet/volumes/free.ext4"))
	check(t, err)
	defer restored.Close()
	middle, _ := io.ReadAll(io.NewSectionReader(restored, size/2, 6))
	if layer.Nlink != 2 || volume.Size != size || volume.Blocks > 1<<16 || string(middle) != "middle" {
		t.Errorf("the layer has %d links; the volume has %d bytes in %d blocks, and %q", layer.Nlink, volume.Size, volume.Blocks, middle)
	}

	o.Strict = true
	if _, err := Create(t.Context(), io.Discard, o); !errors.Is(err, fault.BackupFailed) {
		t.Errorf("strict: %v", err)
	}
}

func withDurableCopy(t *testing.T) (Options, *chunks.Store) {
	o := options(t, newDir(t, "secrets/api-key"), "PADDOCK_STATE_DIR="+t.TempDir())
	dir, err := blob.OpenDir(o.Config.ArtifactStore.StateDir, blob.Namespace{CheckKey: func(string) error { return nil }, Missing: func(string, string) error { return fault.NotFound }})
	check(t, err)
	copies := chunks.New(dir, chunks.Faults{Missing: fault.NotFound})
	check(t, copies.Put(t.Context(), "copy-1", strings.NewReader("data"), 4))
	return o, copies
}

func TestDurableStoreThatAcceptsNoPin(t *testing.T) {
	o, _ := withDurableCopy(t)
	from, to := o.Config.ArtifactStore.StateDir, t.TempDir()
	drafts := filepath.Dir(filepath.Join(from, chunks.DraftKey("any")))
	check(t, errors.Join(os.RemoveAll(drafts), os.WriteFile(drafts, nil, 0o600)))
	before := list(t, from)
	m, err := restore(t, archiveOf(t, o), to)
	check(t, err)
	if saved, left := list(t, filepath.Join(to, durableDir)), list(t, from); m.DurableCopies != 1 || !slices.Equal(saved, before) || !slices.Equal(left, before) {
		t.Errorf("%+v: saved %q and left %q, want %q", m, saved, left, before)
	}
}

func TestDurableCopyWithAMissingChunk(t *testing.T) {
	o, _ := withDurableCopy(t)
	check(t, os.RemoveAll(filepath.Join(o.Config.ArtifactStore.StateDir, "chunks")))
	m, err := Create(t.Context(), io.Discard, o)
	if err != nil || m.DurableCopies != 0 || !strings.Contains(strings.Join(m.Omitted, "\n"), "a part of the durable copy copy-1") {
		t.Errorf("%+v, %v", m, err)
	}
}

func TestDurableCopyIsKeptDuringABackup(t *testing.T) {
	o, copies := withDurableCopy(t)
	c := &creator{Options: o, pins: map[string]pin{}}
	archiveOf(t, o) // must leave no pin
	check(t, errors.Join(c.pinDurable(), copies.Remove(t.Context(), "copy-1")))
	for want := range 2 {
		if got, err := copies.Collect(t.Context()); err != nil || got.Chunks != want {
			t.Errorf("collected %d chunks, want %d: %v", got.Chunks, want, err)
		}
		c.unpinDurable()
	}
}

func TestConfiguration(t *testing.T) {
	const password = "a\"b: #<\\\n é"
	from, outside := newDir(t, "secrets/api-key", "rules.yaml"), newDir(t, "artifacts/a.ext4", "gone.pem", "stays.pem")
	archive := archiveOf(t, options(t, from,
		"PADDOCK_NODE_ID=old-host", "PADDOCK_DATABASE_DSN=mysql://app@tcp(127.0.0.1:1)/paddock", "PADDOCK_DATABASE_PASSWORD="+password,
		"CUBE_ARTIFACT_STORE_BACKEND=s3", "CUBE_S3_ENDPOINT=127.0.0.1:1", "CUBE_S3_BUCKET=bucket", "CUBE_TEMPLATE_CENTER_ARTIFACT_STORE_DIR="+outside+"/artifacts",
		"PADDOCK_DATABASE_CA_FILE="+outside+"/gone.pem", "PADDOCK_EGRESS_CA="+outside+"/stays.pem", "PADDOCK_SCHEDULER_CONFIG="+from+"/rules.yaml",
		"PADDOCK_LAYER_CACHE_DIR="+from+"/cache", "PADDOCK_IMAGE_ENTRIES=3000000", "PADDOCK_AUDIT_KEPT=1h", "PADDOCK_INSECURE_REGISTRIES=a:*,b", "CUBE_S3_PRESIGN=false",
	))
	check(t, os.Remove(outside+"/gone.pem"))
	to := filepath.Join(t.TempDir(), "new", "data")
	m, err := restore(t, archive, to)
	check(t, err)
	if omitted := strings.Join(m.Omitted, "\n"); m.Database || !strings.Contains(omitted, "MySQL") || !strings.Contains(omitted, "S3 bucket bucket") {
		t.Errorf("%+v", m)
	}
	c, _, err := config.Load(config.LoadOptions{File: ConfigFile(to)})
	check(t, err)
	center := c.TemplateCenter
	got := fmt.Sprintln(c.DataDir, c.Database.Password.Reveal(), center.EgressCA, center.CacheDir, center.ImageLimits.Entries, c.Master.AuditRetention, center.InsecureRegistries, c.ArtifactStore.S3.Presign)
	if want := fmt.Sprintln(to, password, outside+"/stays.pem", to+"/cache", 3000000, "1h0m0s [a:* b] false"); got != want {
		t.Errorf("got  %swant %s", got, want)
	}
	for file, want := range map[string]string{c.Database.CAFile: "gone.pem", c.Master.SchedulerConfig: "rules.yaml", c.ArtifactStore.Dir + "/a.ext4": "artifacts/a.ext4"} {
		if text, err := os.ReadFile(file); string(text) != want || !strings.HasPrefix(file, to) {
			t.Errorf("%s: %q, %v", file, text, err)
		}
	}
	if id := options(t, to).Config.Cubelet.NodeID; id != "old-host" {
		t.Errorf("without the restored configuration, the node id is %q", id)
	}
}

func TestDatabaseIsCopiedAsOfOneMoment(t *testing.T) {
	from, to := newDir(t, "secrets/api-key"), t.TempDir()
	db, err := store.Open(t.Context(), store.Options{DSN: storetest.MigratedSQLite(t, filepath.Join(from, databaseName))})
	check(t, err)
	defer db.Close()
	exec := func(statements ...string) error {
		return db.Update(t.Context(), func(tx *store.Tx) (err error) {
			for i := 0; err == nil && i < len(statements); i++ {
				_, err = tx.Exec(t.Context(), statements[i])
			}
			return err
		})
	}
	pair := []string{"INSERT INTO a VALUES (randomblob(2000))", "INSERT INTO b VALUES (randomblob(2000))"}
	check(t, errors.Join(exec("CREATE TABLE a (x)", "CREATE TABLE b (x)"), exec(pair...))) // still in the write-ahead log
	var writer sync.WaitGroup
	var done atomic.Bool
	writer.Go(func() {
		for !done.Load() {
			if err := exec(pair...); err != nil {
				t.Errorf("a write during the backup: %v", err)
			}
		}
	})
	var archive bytes.Buffer
	_, err = Create(t.Context(), &archive, options(t, from))
	done.Store(true)
	writer.Wait()
	check(t, err)
	_, err = restore(t, archive.Bytes(), to)
	check(t, err)

	copied, err := store.Open(t.Context(), store.Options{DSN: "sqlite:" + filepath.Join(to, databaseName)})
	check(t, err)
	defer copied.Close()
	check(t, copied.Update(t.Context(), func(tx *store.Tx) error {
		a, errA := tx.Exec(t.Context(), "DELETE FROM a")
		b, errB := tx.Exec(t.Context(), "DELETE FROM b")
		if a == 0 || a != b {
			t.Errorf("%d rows in one table, %d in the other", a, b)
		}
		return errors.Join(errA, errB)
	}))
}

func TestRefusedRestoresLeaveNothing(t *testing.T) {
	good := archiveOf(t, options(t, newDir(t, "secrets/api-key")))
	altered := bytes.Clone(good)
	altered[len(good)/2] ^= 1
	parent := t.TempDir()
	// forged has a valid checksum and manifest, and these further entries.
	forged := func(format int, headers ...tar.Header) []byte {
		var out bytes.Buffer
		w, err := newWriter(t.Context(), &out)
		check(t, errors.Join(err, w.json("secrets/first", 1), w.json(settingsName, struct{}{}), w.json(manifestName, Manifest{Format: format})))
		for _, h := range headers {
			check(t, w.tar.WriteHeader(&h))
			_, err = w.tar.Write(bytes.Repeat([]byte{1}, int(h.Size)))
			check(t, err)
		}
		check(t, w.finish())
		return out.Bytes()
	}
	_, err := restore(t, forged(format), t.TempDir())
	check(t, err)
	for name, archive := range map[string][]byte{
		"empty": nil, "truncated": good[:len(good)-1], "without its checksum": good[:int64(len(good))-trailerSize], "altered": altered, "extended": append(bytes.Clone(good), 0),
		"a later format":    forged(format + 1),
		"parent path":       forged(format, tar.Header{Name: "secrets/../../../../escaped"}),
		"absolute path":     forged(format, tar.Header{Name: parent + "/escaped"}),
		"unknown directory": forged(format, tar.Header{Name: "work/file"}),
		"symbolic link":     forged(format, tar.Header{Name: "secrets/link", Typeflag: tar.TypeSymlink, Linkname: parent}),
		"hard link out":     forged(format, tar.Header{Name: "secrets/link", Typeflag: tar.TypeLink, Linkname: "../../../escaped"}),
		"dangling link":     forged(format, tar.Header{Name: "secrets/link", Typeflag: tar.TypeLink, Linkname: "secrets/none"}),
		"named pipe":        forged(format, tar.Header{Name: "secrets/pipe", Typeflag: tar.TypeFifo}),
		"a name twice":      forged(format, tar.Header{Name: "secrets/first"}),
		"extent outside":    forged(format, tar.Header{Name: "secrets/a.sparse", Size: 16, PAXRecords: map[string]string{sizeRecord: "10"}}),
	} {
		_, err := restore(t, archive, filepath.Join(parent, "new", "data"))
		if left, _ := os.ReadDir(parent); !errors.Is(err, fault.BackupInvalid) || len(left) > 0 {
			t.Fatalf("%s: %v; left %v", name, err, left)
		}
	}

	used := newDir(t, "mine")
	if _, err := restore(t, good, used); !errors.Is(err, fault.AlreadyExists) || !slices.Equal(list(t, used), []string{"mine"}) {
		t.Errorf("into a directory in use: %v; it has %q", err, list(t, used))
	}
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := Create(canceled, io.Discard, options(t, newDir(t, "secrets/api-key"))); !errors.Is(err, context.Canceled) {
		t.Errorf("an interrupted backup: %v", err)
	}
	if _, err := Create(t.Context(), io.Discard, options(t, used)); !errors.Is(err, fault.DataDirUnusable) {
		t.Errorf("a backup of another directory: %v", err)
	}
}

func TestAClientsKeyIsNotSavedAsTheServers(t *testing.T) {
	const tenant, server = "e2b_1111111111111111", "e2b_2222222222222222"
	for _, c := range []struct{ file, text, want string }{
		{"paddock.yaml", "", ""},
		{"paddock.yaml", "auth:\n  api_key: " + server, server},
		{"cli.json", `{"api_key":"` + server + `"}`, server}, // the server has it from its own environment
		{"cli.json", `{"api_key":"secrets/api-key"}`, ""},    // the generated key
	} {
		from, to := newDir(t, "secrets/api-key"), t.TempDir()
		check(t, errors.Join(os.WriteFile(from+"/paddock.yaml", nil, 0o600), os.WriteFile(filepath.Join(from, c.file), []byte(c.text), 0o600)))
		_, err := restore(t, archiveOf(t, options(t, from, "PADDOCK_API_KEY="+tenant, "PADDOCK_CONFIG="+from+"/paddock.yaml")), to)
		check(t, err)
		restored, _, err := config.Load(config.LoadOptions{File: ConfigFile(to)})
		if got := restored.Auth.APIKey.Reveal(); err != nil || got != c.want {
			t.Errorf("%+v: restored the key %q, %v", c, got, err)
		}
	}
}
