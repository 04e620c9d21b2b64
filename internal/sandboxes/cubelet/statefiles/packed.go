package statefiles

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/packs"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runsc"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// Packs have deleted data, so they never leave their host. A packed state is sent as the live pages of its areas. If the
// master does not ask for that, it is sent as a layer and a flat memory image, which are derived while they are read.

const (
	listPath = savedstate.FilesDir + "/" + savedstate.ListFile
	// maxOutline keeps the description of a state within one message. It takes about 300,000 gaps to exceed it.
	maxOutline = 1 << 20
)

// AddLayer adds saved file changes of either form.
func (s *Set) AddLayer(ctx context.Context, files string) error {
	if !savedstate.IsDir(files) {
		return s.Add(&hostpb.StateFile{Path: savedstate.LayerFile}, files)
	}
	at := savedstate.LayerTime(files)
	area, err := packs.Open(files)
	if err != nil {
		return err
	}
	if s.areas = append(s.areas, area); s.sendsAreas(area) {
		return s.addFiles(area, at)
	}
	return s.deriveLayer(ctx, area, at)
}

func (s *Set) sendsAreas(areas ...*packs.Area) bool {
	return s.Export.GetAreas() && !slices.ContainsFunc(areas, func(a *packs.Area) bool { return len(a.Outline()) > maxOutline })
}

func (s *Set) addArea(dir string, area *packs.Area, at time.Time) {
	s.add(&hostpb.StateFile{Path: path.Join(dir, savedstate.PagesFile), Area: area.Outline()}, area.Pages(), at)
}

func (s *Set) addFiles(area *packs.Area, at time.Time) error {
	list, err := area.List()
	if err != nil {
		return err
	}
	s.addArea(savedstate.FilesDir, area, at)
	return s.addOpen(&hostpb.StateFile{Path: listPath}, list)
}

func (s *Set) deriveLayer(ctx context.Context, area *packs.Area, at time.Time) error {
	layer, err := area.Layer(ctx, s.Scratch)
	if err == nil {
		s.add(&hostpb.StateFile{Path: savedstate.LayerFile}, layer, at)
	}
	return err
}

// AddState adds the directory of a saved state, without its metadata.
func (s *Set) AddState(ctx context.Context, dir string, withMemory, withLayer bool) error {
	if !savedstate.IsPacked(dir) {
		return s.addDir(dir)
	}
	if !withMemory {
		return s.AddLayer(ctx, savedstate.Files(dir))
	}
	at, memory := savedstate.LayerTime(savedstate.Files(dir)), filepath.Join(dir, savedstate.MemoryDir)
	image, err := packs.OpenImage(dir)
	if err != nil {
		return err
	}
	if s.areas = append(s.areas, image.Memory, image.Files); s.sendsAreas(image.Memory, image.Files) {
		s.addArea(savedstate.MemoryDir, image.Memory, at)
		return cmp.Or(s.addFiles(image.Files, at), s.addKernelFiles(memory, nil))
	}
	if withLayer {
		if err := s.deriveLayer(ctx, image.Files, at); err != nil {
			return err
		}
	}
	flat, err := runsc.Flatten(ctx, memory, image)
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(flat.Derived)) {
		s.add(&hostpb.StateFile{Path: path.Join(savedstate.MemoryDir, name)}, flat.Derived[name], flat.Modified)
	}
	return s.addKernelFiles(memory, flat.Derived)
}

// addKernelFiles adds the files of a memory image that are neither part of its area nor replaced.
func (s *Set) addKernelFiles(memory string, replaced map[string]*io.SectionReader) error {
	entries, err := os.ReadDir(memory)
	for i := 0; i < len(entries) && err == nil; i++ {
		if name := entries[i].Name(); replaced[name] == nil && !packs.IsPart(name) {
			err = s.Add(&hostpb.StateFile{Path: path.Join(savedstate.MemoryDir, name)}, filepath.Join(memory, name))
		}
	}
	return err
}

// RepairPacks rewrites the damaged pages of the packed state in dir from a received copy, as far as it can.
func RepairPacks(ctx context.Context, dir, received string) error {
	if savedstate.IsPacked(received) {
		err := repairArea(ctx, savedstate.FilesDir, dir, received)
		if savedstate.IsDir(filepath.Join(received, savedstate.MemoryDir)) {
			err = errors.Join(err, repairArea(ctx, savedstate.MemoryDir, dir, received))
		}
		return err
	}
	if image, err := packs.OpenImage(dir); err == nil {
		defer image.Close()
		return runsc.RepairPages(ctx, image, filepath.Join(received, savedstate.MemoryDir))
	}
	area, err := packs.Open(savedstate.Files(dir))
	if err != nil {
		return err
	}
	defer area.Close()
	layer, err := area.Layer(ctx, received)
	if err != nil {
		return err
	}
	intact, err := os.Open(filepath.Join(received, savedstate.LayerFile))
	if err != nil {
		return err
	}
	defer intact.Close()
	return packs.Repair(ctx, layer, intact)
}

func repairArea(ctx context.Context, name, dir, received string) error {
	damaged, err := packs.Open(filepath.Join(dir, name))
	if err != nil {
		return err
	}
	defer damaged.Close()
	intact, err := packs.Open(filepath.Join(received, name))
	if err != nil {
		return err
	}
	defer intact.Close()
	return packs.Repair(ctx, damaged.Pages(), intact.Pages())
}
