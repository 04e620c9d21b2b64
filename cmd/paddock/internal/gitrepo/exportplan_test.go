package gitrepo

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/gitsource"
)

// memoryServer stores uploads by digest. Without the map recent, it is a server that knows no manifests.
type memoryServer struct {
	files  map[string][]byte
	recent map[string][]workspaces.Upload
}

func newMemoryServer() memoryServer {
	return memoryServer{map[string][]byte{}, map[string][]workspaces.Upload{}}
}

func (s memoryServer) ListRepositoryUploads(_ context.Context, key string) ([]workspaces.Upload, error) {
	if s.recent == nil {
		return nil, fault.NotFound
	}
	return s.recent[key], nil
}

func (s memoryServer) HasUpload(_ context.Context, sum string) (bool, error) {
	return s.files[sum] != nil, nil
}

func (s memoryServer) DownloadUpload(_ context.Context, url string, w io.Writer) error {
	data, ok := s.files[strings.TrimPrefix(url, workspaces.UploadScheme)]
	if !ok {
		return fault.NotFound
	}
	_, err := w.Write(data)
	return err
}

func (s memoryServer) PutUpload(_ context.Context, sum string, content io.ReaderAt, size int64) (workspaces.Upload, error) {
	data, err := io.ReadAll(io.NewSectionReader(content, 0, size))
	if err != nil || size == 0 || fmt.Sprintf("%x", sha256.Sum256(data)) != sum {
		return workspaces.Upload{}, fault.InvalidInput
	}
	s.files[sum] = data
	u := workspaces.Upload{SHA256: sum, URL: workspaces.UploadScheme + sum}
	if m, err := gitsource.ReadManifest(bytes.NewReader(data)); err == nil {
		for _, key := range m.Keys {
			s.recent[key] = []workspaces.Upload{u}
		}
	}
	return u, nil
}

// upload returns the upload that a run would start from, and the size of its new parts.
func (s memoryServer) upload(f fixture, ref string) (data []byte, size int64) {
	t := f.t
	t.Helper()
	source, err := f.Source(t.Context(), ref)
	check(t, err)
	scratch, err := os.CreateTemp(t.TempDir(), "")
	check(t, err)
	defer scratch.Close()
	e := NewExport(s, scratch, t.Logf)
	size, err = e.Prepare(t.Context(), source)
	check(t, err)
	url, err := e.Send(t.Context())
	if check(t, err); e.Sent.Load() != size {
		t.Errorf("the progress ended at %d of %d bytes", e.Sent.Load(), size)
	}
	return s.files[strings.TrimPrefix(url, workspaces.UploadScheme)], size
}

// export uploads at most limit bytes, and checks that git accepts the joined packs as a complete bundle.
func (s memoryServer) export(f fixture, ref string, limit int64) (*gitsource.Manifest, fixture) {
	f.t.Helper()
	data, size := s.upload(f, ref)
	if size > limit {
		f.t.Errorf("uploaded %d bytes, want at most %d", size, limit)
	}
	m, err := gitsource.ReadManifest(bytes.NewReader(data))
	check(f.t, err)
	top := m.Repositories[0]
	bundle := bytes.NewBuffer(top.BundleHeader())
	check(f.t, top.WritePack(bundle, func(sum string) (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(s.files[sum])), nil }))
	copied := newFixture(f.t, "--object-format="+top.ObjectFormat())
	copied.write("bundle", bundle.String())
	for _, id := range top.Shallow {
		copied.write(".git/shallow", id+"\n")
	}
	copied.git("fetch", "--quiet", "bundle", "HEAD:refs/head", "refs/*:refs/copy/*")
	copied.git("fsck")
	return m, copied
}

const fewBytes, manyBytes = 1 << 10, 4 << 20

func incompressible(size int) string {
	data := make([]byte, size)
	rand.Read(data)
	return string(data)
}

func TestExportLeavesOutOtherBranches(t *testing.T) {
	t.Parallel()
	origin := newFixture(t)
	first := origin.commitFile("sub/a", "1")
	origin.git("branch", "upstream")
	origin.git("tag", "--annotate", "--message=v1", "v1")
	origin.git("switch", "--quiet", "--create", "release")
	origin.commitFile("fix", "1")
	origin.git("tag", "v1.1")
	origin.git("switch", "--quiet", "main")
	f := origin.clone()
	f.git("switch", "--quiet", "--create", "private")
	private := f.commitFile("secret", "2")
	f.git("tag", "private-tag")
	f.git("switch", "--quiet", "--detach", "main")
	head := f.commitFile("b", "3")
	f.git("branch", "topic")
	refs := f.git("for-each-ref")
	for ref, want := range map[string]struct{ branch, head string }{"": {"detached", head}, "topic": {"topic", head}, "upstream": {"upstream", first}, "v1": {"", first}} {
		m, copied := newMemoryServer().export(fixture{Repo{dir: f.dir + "/sub"}, t}, ref, manyBytes)
		names := []string{"refs/heads/main", "refs/remotes/origin/main", "refs/tags/v1", "refs/tags/v1.1"}
		if want.branch != "" {
			names = append(names, branchPrefix+want.branch, originPrefix+want.branch)
		}
		slices.Sort(names)
		if got := m.Repositories[0]; got.Branch != want.branch || got.Head != want.head || copied.has(private) || !slices.Equal(slices.Sorted(maps.Keys(got.Refs)), names) {
			t.Errorf("ref %q: %+v", ref, got)
		}
	}
	if now := f.git("for-each-ref"); now != refs {
		t.Errorf("the refs changed to\n%s", now)
	}
}

func TestExportSendsOnlyNewObjects(t *testing.T) {
	t.Parallel()
	for _, format := range []string{"sha1", "sha256"} {
		s, f, large := newMemoryServer(), newFixture(t, "--object-format="+format), incompressible(100<<10)
		f.git("config", "uploadpack.allowFilter", "true")
		f.commitFile("large", large)
		first, _ := s.export(f, "", manyBytes)
		s.export(f, "", 0)
		f.commitFile("large", large+"a line")
		s.export(f, "", fewBytes)
		f.commitFile("large", large) // an object that an earlier pack has
		f.git("gc", "--quiet")
		s.export(f, "", fewBytes)
		f.git("commit", "--quiet", "--amend", "-m", "Reworded")
		if m, _ := s.export(f.clone(), "", fewBytes); m.Keys[0] != first.Keys[0] {
			t.Error("another clone has another identity")
		}
		s.export(f.clone("--filter=tree:0"), "", 0)
		f.commitFile("small", "1")
		if m, _ := s.export(f.clone("--depth=1"), "", fewBytes); !m.Repositories[0].Surplus {
			t.Error("the history that a shallow clone lacks is not surplus")
		}
		delete(s.files, first.Repositories[0].Packs[0].SHA256)
		s.export(f, "", manyBytes)
	}
}

func TestExportDoesNotBuildOnWaste(t *testing.T) {
	t.Parallel()
	s, f := newMemoryServer(), newFixture(t)
	f.commitFile("a", "1")
	f.commitFile("mistake", incompressible(2<<20))
	s.export(f, "", manyBytes)
	f.git("reset", "--quiet", "--hard", "HEAD~")
	if m, _ := s.export(f, "", fewBytes); sizeOfPacks(m.Repositories[0].Packs) > fewBytes {
		t.Errorf("the sandbox would receive %+v", m.Repositories[0].Packs)
	}
}

func TestExportMergesSmallPacks(t *testing.T) {
	t.Parallel()
	s, f := newMemoryServer(), newFixture(t)
	f.commitFile("large", incompressible(100<<10))
	for i := range gitsource.MaxPacks {
		s.upload(f, "")
		f.commitFile("a", fmt.Sprint(i))
	}
	if m, _ := s.export(f, "", 20<<10); len(m.Repositories[0].Packs) != 2 {
		t.Errorf("there are %d packs", len(m.Repositories[0].Packs))
	}
}

func TestExportFindsASubmoduleThatIsNotCheckedOut(t *testing.T) {
	t.Parallel()
	f, lib := newFixture(t), newFixture(t)
	want := lib.commitFile("a", "1")
	f.git("-c", "protocol.file.allow=always", "submodule", "add", "--quiet", lib.dir, "lib")
	f.git("commit", "--quiet", "-m", "Add lib")
	linked := fixture{Repo{dir: filepath.Join(t.TempDir(), "linked")}, t}
	f.git("worktree", "add", "--quiet", linked.dir)
	if m, _ := newMemoryServer().export(linked, "", manyBytes); m.Find("lib") != 1 || m.Repositories[1].Head != want {
		t.Errorf("got %+v", m.Repositories)
	}
	blob := lib.git("rev-parse", "HEAD:a")
	check(t, os.Remove(filepath.Join(f.dir, ".git/modules/lib/objects", blob[:2], blob[2:])))
	if m, _ := newMemoryServer().export(linked, "HEAD", manyBytes); m.Find("lib") >= 0 {
		t.Error("a damaged submodule was included")
	}
}
