package runsc

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/packs"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
)

// A packed checkpoint has no pagesFile. Its pages are in the two areas of its saved state.

func isPacked(dir string) bool { return savedstate.IsPacked(filepath.Dir(dir)) }

// packsFlag is restoreFlag for a packed checkpoint. Without s.Share, the sandbox's kernel copies the live
// pages, and closes the packs before any program runs.
func packsFlag(ctx context.Context, s runtime.Sandbox, dir string) (string, error) {
	if err := verify(ctx, dir, false); err != nil {
		return "", err
	}
	image, err := packs.OpenImage(filepath.Dir(dir))
	if err != nil {
		return "", err
	}
	defer image.Close()
	memory, memoryErr := image.Memory.Layout(ctx)
	files, filesErr := image.Files.Layout(ctx)
	b, err := json.Marshal(map[string]any{"Copy": !s.Share, "Areas": []packs.Layout{memory, files}})
	if err := errors.Join(memoryErr, filesErr, err); err != nil {
		return "", err
	}
	if err := beginSharing(s, dir, image.Memory.Bytes(), image.Files.Bytes()); err != nil {
		return "", err
	}
	path := filepath.Join(s.Dir, "packs.json")
	return "-packs=" + path, os.WriteFile(path, b, 0o600)
}

// Flat is a packed checkpoint in the form that every build of its version restores.
type Flat struct {
	Same     []string // the names of the files that it has in common with the packed one
	Derived  map[string]*io.SectionReader
	Modified time.Time // the time that the derived files should get
}

// Flatten verifies the packed checkpoint in dir, whose open areas are image. The result has only the live pages.
func Flatten(ctx context.Context, dir string, image packs.Image) (f Flat, _ error) {
	if err := verify(ctx, dir, false); err != nil {
		return f, err
	}
	all, err := readChecksums(dir)
	if err != nil {
		return f, err
	}
	pages := image.Pages()
	sums, err := readSums(ctx, io.NewSectionReader(pages, 0, pages.Size()))
	if err != nil {
		return f, err
	}
	sumsOfSums, err := readSums(ctx, bytes.NewReader(sums))
	if err != nil {
		return f, err
	}
	modified := all[checkpointFile].Modified
	all[pagesFile], all[pageSumsFile] = checksum{pages.Size(), modified, crc(sums)}, checksum{int64(len(sums)), modified, crc(sumsOfSums)}
	checksums, err := json.Marshal(all)
	f = Flat{Same: kernelFiles, Derived: map[string]*io.SectionReader{pagesFile: pages}, Modified: time.Unix(0, modified)}
	for name, b := range map[string][]byte{pageSumsFile: sums, checksumsFile: checksums, sizeFile: strconv.AppendInt(nil, pages.Size(), 10)} {
		f.Derived[name] = io.NewSectionReader(bytes.NewReader(b), 0, int64(len(b)))
	}
	return f, err
}

// RepairPages is packs.Repair for image, given the directory of a flat checkpoint of the same state.
func RepairPages(ctx context.Context, image packs.Image, flat string) error {
	intact, err := os.Open(filepath.Join(flat, pagesFile))
	if err != nil {
		return err
	}
	defer intact.Close()
	return packs.Repair(ctx, image.Pages(), intact)
}

// writeFlat copies a packed checkpoint, for a program that does not know packs.
func writeFlat(ctx context.Context, dir, to string) error {
	image, err := packs.OpenImage(filepath.Dir(dir))
	if err != nil {
		return err
	}
	defer image.Close()
	flat, err := Flatten(ctx, dir, image)
	if err != nil {
		return err
	}
	errs := []error{os.MkdirAll(to, 0o700)}
	for _, name := range flat.Same {
		errs = append(errs, os.Link(filepath.Join(dir, name), filepath.Join(to, name)))
	}
	for name, contents := range flat.Derived {
		errs = append(errs, packs.WriteFile(ctx, filepath.Join(to, name), contents))
	}
	return errors.Join(errs...)
}
