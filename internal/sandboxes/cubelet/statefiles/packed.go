package statefiles

import (
	"context"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/packs"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runsc"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// Packs have deleted data, so they never leave their host. A packed state is sent as a layer and a flat
// memory image, which are derived while they are read.

// AddLayer adds saved file changes of either form as the layer.
func (s *Set) AddLayer(ctx context.Context, files string) error {
	as := &hostpb.StateFile{Path: savedstate.LayerFile}
	if !savedstate.IsDir(files) {
		return s.Add(as, files)
	}
	at := savedstate.LayerTime(files)
	area, err := packs.Open(files)
	if err != nil {
		return err
	}
	s.areas = append(s.areas, area)
	layer, err := area.Layer(ctx, s.Scratch)
	if err == nil {
		s.add(as, layer, at)
	}
	return err
}

// AddState adds the directory of a saved state, without its metadata.
func (s *Set) AddState(ctx context.Context, dir string, withMemory, withLayer bool) error {
	if !savedstate.IsPacked(dir) {
		return s.addDir(dir)
	}
	if withLayer {
		if err := s.AddLayer(ctx, savedstate.Files(dir)); err != nil || !withMemory {
			return err
		}
	}
	image, err := packs.OpenImage(dir)
	if err != nil {
		return err
	}
	s.areas = append(s.areas, image.Memory, image.Files)
	memory := filepath.Join(dir, savedstate.MemoryDir)
	flat, err := runsc.Flatten(ctx, memory, image)
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(flat.Derived)) {
		s.add(&hostpb.StateFile{Path: path.Join(savedstate.MemoryDir, name)}, flat.Derived[name], flat.Modified)
	}
	entries, err := os.ReadDir(memory)
	for i := 0; i < len(entries) && err == nil; i++ {
		if name := entries[i].Name(); flat.Derived[name] == nil && !packs.IsPart(name) {
			err = s.Add(&hostpb.StateFile{Path: path.Join(savedstate.MemoryDir, name)}, filepath.Join(memory, name))
		}
	}
	return err
}

// RepairPacks rewrites the damaged pages of the packed state in dir from a received copy, as far as it can.
func RepairPacks(ctx context.Context, dir, received string) error {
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
	return packs.Repair(ctx, layer, filepath.Join(received, savedstate.LayerFile))
}
