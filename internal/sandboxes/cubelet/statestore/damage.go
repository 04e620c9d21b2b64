package statestore

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/atomicfile"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/durable"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/packs"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
)

// VerifyFiles returns fault.MemoryImageDamaged unless saved file changes of either form are intact. With quick, it
// skips the data that was neither modified nor found damaged.
func VerifyFiles(ctx context.Context, files string, quick bool) error {
	if savedstate.IsDir(files) {
		return packs.Verify(ctx, files, true, quick)
	}
	err := savedstate.VerifyFile(ctx, files, quick)
	if !errors.Is(err, savedstate.ErrNoChecksum) {
		return err
	}
	if err := checkArchive(ctx, files); err != nil {
		return cmp.Or(ctx.Err(), savedstate.DamagedFile(files, err))
	}
	return nil
}

// checkArchive finds a truncation or a damaged header in a layer that has no checksum.
func checkArchive(ctx context.Context, path string) error {
	const trailerBytes = 1024
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	for members := tar.NewReader(f); err == nil && ctx.Err() == nil; {
		_, err = members.Next()
	}
	if !errors.Is(err, io.EOF) {
		return cmp.Or(err, ctx.Err())
	}
	trailer := make([]byte, trailerBytes)
	if _, err = f.Seek(-trailerBytes, io.SeekEnd); err == nil {
		_, err = io.ReadFull(f, trailer)
	}
	if err != nil || len(bytes.Trim(trailer, "\x00")) > 0 {
		return io.ErrUnexpectedEOF
	}
	return nil
}

// commitSnapshot is savedstate.Commit with a checksum of the metadata.
func commitSnapshot(snap *Snapshot, draft, path string) error {
	err := savedstate.Commit(&snap.State, draft, path, snap)
	if err == nil {
		_ = savedstate.AddChecksum(context.Background(), filepath.Join(path, savedstate.MetadataFile)) // it is usable without one
	}
	return err
}

// load reads the metadata of s.
func (s *Snapshot) load() error {
	path := filepath.Join(s.path, savedstate.MetadataFile)
	if err := ignore.Error(savedstate.VerifyFile(context.Background(), path, false), savedstate.ErrNoChecksum); err != nil {
		return err
	}
	b, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(b, s)
	}
	if err == nil && s.ID != filepath.Base(s.path) {
		err = fmt.Errorf("it has the ID %q", s.ID)
	}
	if err != nil {
		return savedstate.DamagedFile(path, err)
	}
	return nil
}

// RepairMetadata rewrites a damaged metadata file from memory. The caller holds a reference to snap.
func (s *Snapshots) RepairMetadata(ctx context.Context, snap *Snapshot) error {
	s.rewriting.Lock()
	defer s.rewriting.Unlock()
	if err := s.newSnapshot(snap.ID).load(); !errors.Is(err, fault.MemoryImageDamaged) {
		return err
	}
	s.Log.WarnContext(ctx, "rewriting the damaged metadata of a snapshot", slog.String("snapshot_id", snap.ID))
	path := filepath.Join(snap.path, savedstate.MetadataFile)
	b, err := json.Marshal(snap)
	if err == nil {
		err = durable.Replace(path, b)
	}
	if err != nil {
		return savedstate.DamagedFile(path, err)
	}
	return savedstate.AddChecksum(ctx, path)
}

// Replace puts snap, whose files are in draft, in the place of the damaged snapshot with its ID. It waits for
// those who read that. The caller removes the parent directory of draft.
func (s *Snapshots) Replace(ctx context.Context, snap *Snapshot, draft string) error {
	empty, staged := s.newSnapshot(snap.ID), draft+".new"
	snap.path, snap.done = empty.path, empty.done
	close(snap.done)
	if err := commitSnapshot(snap, draft, staged); err != nil {
		return err
	}
	if err := s.swap(ctx, snap, staged, draft); err != nil {
		return err
	}
	return atomicfile.SyncDir(s.Dir)
}

func (s *Snapshots) swap(ctx context.Context, snap *Snapshot, staged, aside string) (err error) {
	inodes := savedstate.InodesOf(staged)
	s.Mu.Lock()
	defer s.Mu.Unlock()
	old, gone := s.all[snap.ID], fault.New(fault.SnapshotNotFound, "snapshot %s on host %s", snap.ID, s.NodeID)
	if old == nil {
		return gone
	}
	old.replacing = true
	defer func() { old.replacing = false }()
	for poll := backoff.New(time.Millisecond, 50*time.Millisecond); old.refs > 0 && err == nil; {
		s.Mu.Unlock()
		err = poll.Wait(ctx)
		s.Mu.Lock()
	}
	if err != nil || !old.ReadyLocked() {
		return cmp.Or(err, gone)
	}
	if err := savedstate.Replace(snap.path, staged, aside); err != nil {
		return err
	}
	s.uncountLocked(old)
	snap.removed, s.all[snap.ID] = old.removed, snap
	s.countLocked(snap, inodes)
	s.ChangedLocked()
	return nil
}
