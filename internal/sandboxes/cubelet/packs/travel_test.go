package packs

import (
	"bytes"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
)

// send moves the files of a saved state in parts of 50 pages, in a random order. It returns the new area, and the pages
// that were sent and that were stored.
func send(t *testing.T, state string, to Target) (dir string, sent, stored int64) {
	t.Helper()
	from, err := Open(filepath.Join(state, savedstate.FilesDir))
	check(t, err)
	defer from.Close()
	data, err := io.ReadAll(from.Pages())
	check(t, err)
	to.Dir = t.TempDir()
	check(t, os.Link(filepath.Join(from.dir, savedstate.ListFile), filepath.Join(to.Dir, savedstate.ListFile)))
	a, err := Expect(to, from.Outline(), int64(len(data)), true)
	check(t, err)
	defer a.Close()
	parts := slices.Collect(slices.Chunk(data, 50*PageSize))
	for _, i := range rand.Perm(len(parts)) {
		offset, buffer := int64(i*50*PageSize), make([]byte, len(parts[i]))
		if !a.Reuse(offset, buffer, func() bool { return bytes.Equal(buffer, parts[i]) }) {
			_, err := a.WriteAt(parts[i], offset)
			check(t, err)
			sent += int64(len(buffer) / PageSize)
		}
	}
	check(t, a.Finish(t.Context()))
	check(t, Verify(t.Context(), to.Dir, true, false))
	got, err := Open(to.Dir)
	check(t, err)
	defer got.Close()
	arrived, err := io.ReadAll(got.Pages())
	if err != nil || !bytes.Equal(arrived, data) || !bytes.Equal(got.Outline(), from.Outline()) {
		t.Fatalf("the area has other pages: %v", err)
	}
	for _, p := range got.packs {
		if p.suspect() {
			t.Errorf("%s is suspect", p.path)
		}
		if _, err := os.Stat(filepath.Join(to.Base, packName(p.id))); err != nil {
			if _, err := os.Stat(filepath.Join(to.Origin, packName(p.id))); err != nil {
				stored += p.pages - headerPages(p.pages)
			}
		}
	}
	if files, _ := os.ReadDir(to.Dir); len(files) != len(got.packs)+4 {
		t.Errorf("%d packs are in %v", len(got.packs), files)
	}
	return to.Dir, sent, stored
}

func TestAnAreaSharesPagesAfterItsMove(t *testing.T) {
	s := newSource(t, 1000)
	for _, r := range [][2]int64{{3, 120}, {130, 1}, {200, 779}} {
		s.runs = append(s.runs, runtime.Run{Offset: r[0] * PageSize, Length: r[1] * PageSize, At: r[0] * PageSize, From: bytes.NewReader(s.data)})
	}
	save := func() string {
		dir, err := s.trySave()
		check(t, err)
		s.base = dir
		return dir
	}
	expect := func(what, state string, to Target, wantSent, wantStored int64) string {
		t.Helper()
		dir, sent, stored := send(t, state, to)
		if sent != wantSent || stored != wantStored {
			t.Errorf("%s: %d pages were sent and %d stored, want %d and %d", what, sent, stored, wantSent, wantStored)
		}
		return dir
	}
	first := expect("the first", save(), Target{}, 900, 900)
	s.change(130, 1)
	s.change(500, 2)
	middle := save()
	s.change(800, 3)
	last := expect("a later one", save(), Target{Base: first}, 150, 6)
	expect("one between two others", middle, Target{Base: first, Origin: last}, 0, 0)

	for page := 0; page < 1000; page += 2 {
		s.change(page, 1)
	}
	expect("scattered changes", save(), Target{Base: last}, 900, 451)

	packs, _ := filepath.Glob(filepath.Join(first, "*.pack")) // the pattern is valid
	f, err := os.OpenFile(packs[0], os.O_WRONLY, 0)
	check(t, err)
	_, err = f.WriteAt([]byte("damage"), 20*PageSize)
	check(t, err)
	check(t, f.Close())
	send(t, middle, Target{Base: first})

	s.owner = "another tenant"
	expect("another owner", save(), Target{Base: last}, 900, 900)
}

func TestAnArrivalRefusesWhatDoesNotFit(t *testing.T) {
	outline := appendNumbers(nil, 0, 0, 2, 5, 0)
	for _, size := range []int64{0, PageSize, 2*PageSize + 1, 3 * PageSize} {
		if _, err := Expect(Target{Dir: t.TempDir()}, outline, size, false); err == nil {
			t.Errorf("two pages have %d bytes", size)
		}
	}
	a, err := Expect(Target{Dir: t.TempDir()}, outline, 2*PageSize, false)
	check(t, err)
	defer a.Close()
	for _, part := range [][2]int64{{0, 1}, {1, PageSize}, {PageSize, 2 * PageSize}} {
		if _, err := a.WriteAt(make([]byte, part[1]), part[0]); err == nil {
			t.Errorf("%d bytes were written at %d", part[1], part[0])
		}
	}
	_, err = a.WriteAt(make([]byte, PageSize), 0)
	if check(t, err); a.Finish(t.Context()) == nil {
		t.Error("an area lacks a page")
	}
}
