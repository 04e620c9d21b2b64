package packs

import (
	"archive/tar"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/layer"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
)

func check(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

// source is a sandbox with the same pages as its memory and its files.
type source struct {
	t            *testing.T
	data, list   []byte
	runs         []runtime.Run // nil: all of data
	owner        string
	base, origin string
	random       *rand.ChaCha8
}

func newSource(t *testing.T, pages int) *source {
	s := &source{t: t, data: make([]byte, pages*PageSize), random: rand.NewChaCha8([32]byte{})}
	s.change(0, pages)
	return s
}

func (s *source) change(page, count int) {
	_, _ = s.random.Read(s.data[page*PageSize:][:count*PageSize]) // it never fails
}

func (s *source) trySave() (dir string, _ error) {
	dir = s.t.TempDir()
	target := func(name string) Target {
		check(s.t, os.Mkdir(filepath.Join(dir, name), 0o700))
		return Target{filepath.Join(dir, name), filepath.Join(s.base, name), filepath.Join(s.origin, name)}
	}
	save := &Save{Memory: target(savedstate.MemoryDir), Files: target(savedstate.FilesDir), Owner: s.owner, Limit: 64 << 20, Room: func(int64) error { return nil }}
	defer save.Close()
	runs := func(yield func(runtime.Run, error) bool) {
		if s.runs == nil {
			yield(runtime.Run{Length: int64(len(s.data)), From: bytes.NewReader(s.data)}, nil)
		}
		slices.Values(s.runs)(func(r runtime.Run) bool { return yield(r, nil) })
	}
	if err := errors.Join(save.List(bytes.NewReader(s.list)), save.Pages(s.t.Context(), false, runs), save.Pages(s.t.Context(), true, runs)); err != nil {
		return dir, err
	}
	return dir, save.Finish(s.t.Context())
}

// save makes the result the next base, and checks its pages.
func (s *source) save() Image {
	s.t.Helper()
	dir, err := s.trySave()
	check(s.t, err)
	image, err := OpenImage(dir)
	check(s.t, err)
	defer image.Close()
	got := make([]byte, image.Pages().Size())
	if _, err := image.Pages().ReadAt(got, 0); err != nil || !bytes.Equal(got[:len(s.data)], s.data) || !bytes.Equal(got[len(s.data):], s.data) {
		s.t.Fatalf("the state has other pages: %v", err)
	}
	s.base = dir
	return image
}

func newest(a *Area) *pack { return a.packs[len(a.packs)-1] }

func TestSavesStaySmallAndIndependent(t *testing.T) {
	const pages, saves = 400, 150
	s, r := newSource(t, pages), rand.New(rand.NewPCG(1, 1))
	s.save()
	var written int64
	for range saves {
		previous := s.base
		s.change(4*r.IntN(pages/4), 4)
		a := s.save().Files
		check(t, os.RemoveAll(previous))
		var stored int64
		for _, p := range a.packs {
			stored += p.pages - headerPages(p.pages)
		}
		if files, _ := filepath.Glob(filepath.Join(a.dir, "*.pack")); len(files) != len(a.packs) || stored > 2*pages { // the pattern is valid
			t.Fatalf("%d files for %d packs with %d pages", len(files), len(a.packs), stored)
		}
		written += newest(a).pages - 1
	}
	if share := float64(written) / saves / pages; share > 0.025 {
		t.Errorf("a change of 1%% wrote %.3f of the pages", share)
	}
}

func TestScatteredChangesLeaveMemoryShareable(t *testing.T) {
	const pages = 1024
	s, r := newSource(t, pages), rand.New(rand.NewPCG(1, 1))
	for range 20 {
		var short int64
		for _, e := range s.save().Memory.extents {
			if e.count < 16 {
				short += e.count
			}
		}
		if short > pages/12 {
			t.Fatalf("a clone would copy %d of %d pages", short, pages)
		}
		for range pages / 100 {
			s.change(r.IntN(pages), 1)
		}
	}
}

func TestPacksAreReusedOnlyByTheirOwner(t *testing.T) {
	s := newSource(t, 4)
	first, second := newest(s.save().Files), newest(s.save().Files)
	if s.owner = "other"; second.id != first.id || newest(s.save().Files).id == first.id {
		t.Error("the owner does not decide which packs are reused")
	}
}

// flip changes a byte of a file, but not its time.
func flip(path string, at int64) error {
	b, err := os.ReadFile(path)
	info, statErr := os.Stat(path)
	if err := errors.Join(err, statErr); err != nil {
		return err
	}
	b[at]++
	return errors.Join(os.WriteFile(path, b, 0o600), os.Chtimes(path, info.ModTime(), info.ModTime()))
}

func TestDamageIsFoundAndDoesNotSpread(t *testing.T) {
	for name, damage := range map[string]func(string) error{
		"page":      func(path string) error { return flip(path, 3*PageSize) },
		"checksum":  func(path string) error { return flip(path, 3*crc32.Size) },
		"truncated": func(path string) error { return os.Truncate(path, 3*PageSize) },
		"removed":   os.Remove,
	} {
		t.Run(name, func(t *testing.T) {
			s := newSource(t, 100)
			check(t, damage(newest(s.save().Memory).path))
			s.origin = s.base
			s.save()

			s.base, s.runs = s.origin, []runtime.Run{{Length: int64(len(s.data))}} // only the origin has the pages
			heir, err := s.trySave()
			for _, dir := range []string{s.origin, heir} {
				image, openErr := OpenImage(dir)
				check(t, openErr)
				_, restoreErr := image.Memory.Layout(t.Context())
				_, readErr := io.ReadAll(image.Pages())
				for i, err := range []error{err, restoreErr, readErr, image.Verify(t.Context())} {
					if !errors.Is(err, fault.MemoryImageDamaged) {
						t.Errorf("use %d returned %v", i, err)
					}
				}
				image.Close()
			}
		})
	}
}

// Buffers serve all tenants, and a save copies damaged pages too.
func TestAnUnreadablePageIsBlank(t *testing.T) {
	data := bytes.Repeat([]byte{1}, 2*PageSize)
	if damaged := new(pack).read(data, 1); damaged != 0b11 || slices.Contains(data, 1) {
		t.Errorf("pages %b are damaged, and the buffer starts with %v", damaged, data[:4])
	}
}

func TestInvalidRunsAreRefused(t *testing.T) {
	s := newSource(t, 4)
	from := bytes.NewReader(s.data)
	for name, runs := range map[string][]runtime.Run{
		"overlap":         {{Length: PageSize, From: from}, {Length: PageSize, From: from}},
		"unaligned":       {{Offset: 1, Length: PageSize, From: from}},
		"negative":        {{Length: -PageSize, From: from}},
		"overflow":        {{Offset: 1<<63 - PageSize, Length: PageSize, From: from}},
		"too large":       {{Length: 1 << 40, From: from}},
		"beyond its file": {{Length: 5 * PageSize, From: from}},
		"no origin":       {{Length: PageSize}},
	} {
		s.runs = runs
		if _, err := s.trySave(); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

// listEntry takes the length, offset and place of each span.
func listEntry(kind byte, name, link string, size int64, spans ...int64) []byte {
	b := append(appendNumbers(nil, int64(kind), 0, int64(len(name))), name...)
	b = append(appendNumbers(b, int64(len(link))), link...)
	return append(appendNumbers(appendNumbers(b, 0o644, 0, 0, 1, 1, 0, 0, size, 0), spans...), 0)
}

var sampleList = slices.Concat(
	listEntry(tar.TypeDir, ".", "", 0), listEntry(tar.TypeReg, "./a", "", 10, 10, 0, 0), listEntry(tar.TypeLink, "./b", "./a", 0),
	listEntry(tar.TypeReg, "./holes", "", 3*PageSize, PageSize, PageSize, PageSize), listEntry(tar.TypeReg, "./paddock-damaged-files.txt", "", 0),
)

func recoverFiles(t *testing.T, dir string) (map[string]string, Damage) {
	path, files := filepath.Join(t.TempDir(), "layer"), map[string]string{}
	damage, err := WriteLayer(t.Context(), dir, path, 0)
	check(t, err)
	f, err := os.Create(path + ".file")
	check(t, err)
	defer f.Close()
	check(t, layer.Each(path, func(h *tar.Header, body io.Reader) error {
		_, err := f.Seek(0, io.SeekStart)
		check(t, errors.Join(err, f.Truncate(0), layer.WriteFile(f, h, body)))
		b, err := os.ReadFile(f.Name())
		files[h.Name] = string(b) + h.Linkname
		return err
	}))
	return files, damage
}

func TestRecoveryNamesTheDamagedFiles(t *testing.T) {
	s, hole := newSource(t, 2), string(make([]byte, PageSize))
	s.list = sampleList
	want := map[string]string{"": "", "a": string(s.data[:10]), "b": "a", "holes": hole + string(s.data[PageSize:]) + hole, "paddock-damaged-files.txt": ""}
	for i := range maxSpoolMemory >> 19 { // their headers do not stay in memory
		name := strings.Repeat("x", 1<<19+i)
		s.list, want[name] = slices.Concat(s.list, listEntry(tar.TypeReg, name, "", 1, 1, 0, PageSize)), string(s.data[PageSize:][:1])
	}
	a := s.save().Files
	check(t, errors.Join(flip(filepath.Join(a.dir, indexFile), 20), flip(filepath.Join(a.dir, savedstate.ListFile), 20)))
	if got, damage := recoverFiles(t, a.dir); !maps.Equal(got, want) || len(damage.Files) > 0 {
		t.Errorf("from the second copies: %.30q, %v", got, damage)
	}

	check(t, flip(newest(a).path, PageSize))
	delete(want, "a")
	delete(want, "b")
	want[".wh.a"], want[".wh.b"], want["paddock-damaged-files-2.txt"] = "", "", "\"/a\"\n\"/b\"\n"
	if got, damage := recoverFiles(t, a.dir); !maps.Equal(got, want) || !slices.Equal(damage.Files, []string{"/a", "/b"}) {
		t.Errorf("with a damaged page: %.30q, %v", got, damage)
	}

	check(t, flip(filepath.Join(a.dir, savedstate.ListFile+copySuffix), 20))
	if _, err := WriteLayer(t.Context(), a.dir, filepath.Join(t.TempDir(), "layer"), 0); !errors.Is(err, fault.MemoryImageDamaged) {
		t.Errorf("without a list: %v", err)
	}
}

// A list that a save accepts must give a layer of a bounded size.
func FuzzList(f *testing.F) {
	f.Add(sampleList)
	f.Add(listEntry(tar.TypeReg, "./huge", "", 1<<40, 1<<40, 0, 0))
	f.Add(slices.Concat(listEntry(tar.TypeReg, "./etc/hosts", "", 9, 1, 0, 0), listEntry(tar.TypeLink, "./b", "./etc/hosts", 0), listEntry(tar.TypeChar, "./c", "", 0)))
	f.Fuzz(func(t *testing.T, list []byte) {
		const limit = 1 << 20
		if checkList(context.Background(), bytes.NewReader(list), limit) != nil {
			return
		}
		a := &Area{}
		defer a.Close()
		archive, err := a.archive("", func(add layer.Visitor) error {
			return readList(context.Background(), bytes.NewReader(list), func(e entry) error { return add(e.Header, a.bodyOf(e)) })
		})
		check(t, err)
		if n, err := io.Copy(io.Discard, archive); err != nil || n != archive.Size() || n > 4*limit {
			t.Fatalf("read %d of %d bytes: %v", n, archive.Size(), err)
		}
	})
}

func FuzzIndex(f *testing.F) {
	p := &pack{id: 1, pages: 9}
	seed := (&Area{owner: "a", packs: []*pack{p}, extents: []extent{{0, 2, 1, p}, {5, 6, 3, p}}}).encode()
	f.Add(seed[:len(seed)-crc32.Size])
	f.Fuzz(func(t *testing.T, b []byte) {
		a, err := decodeIndex(binary.LittleEndian.AppendUint32(slices.Clip(b), crc32.Checksum(b, castagnoli())))
		if err != nil {
			return
		}
		var end int64
		for _, e := range a.extents {
			if e.page < end || e.count <= 0 || e.end() > maxPages || e.at < 0 || e.at+e.count > e.pack.pages {
				t.Fatalf("accepted %+v", e)
			}
			end = e.end()
		}
	})
}
