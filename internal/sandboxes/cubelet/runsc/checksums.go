package runsc

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/packs"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
)

// gVisor does not notice changed bytes in a checkpoint, so the driver adds checksums.
const (
	checksumsFile = "checksums.json"
	pageSumsFile  = "pages.sums" // blockSums of pagesFile, for the sandbox's kernel
	pagesMetaFile = "pages_meta.img"
	blockBytes    = 64 << 10
)

// checkedFiles has pagesFile before pageSumsFile, which is derived from it.
var checkedFiles = []string{checkpointFile, pagesMetaFile, pagesFile, pageSumsFile}

// kernelFiles are those that a packed checkpoint has too. Packs have their own checksums.
var kernelFiles = checkedFiles[:2]

func filesToCheck(dir string) []string {
	if isPacked(dir) {
		return kernelFiles
	}
	return checkedFiles
}

// checksum is the entry of a file in checksumsFile.
type checksum struct {
	Size     int64  `json:"size"`
	Modified int64  `json:"modified_ns"`
	CRC      uint32 `json:"crc"` // of its blockSums
}

func crc(b []byte) uint32 { return crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)) }

// blockSums returns a little-endian CRC-32C for each block of a file.
func blockSums(ctx context.Context, path string, size int64) ([]byte, error) {
	const maxReaders, minPartBlocks = 8, 256
	length := max(minPartBlocks, size/blockBytes/maxReaders+1) * blockBytes
	parts := make([][]byte, size/length+1)
	var readers errgroup.Group
	for i := range parts {
		readers.Go(func() (err error) {
			parts[i], err = partSums(ctx, path, int64(i)*length, length)
			return err
		})
	}
	err := readers.Wait()
	return slices.Concat(parts...), err
}

// partSums opens the file itself, so that the host reads ahead for each part.
func partSums(ctx context.Context, path string, offset, length int64) (sums []byte, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return readSums(ctx, io.NewSectionReader(f, offset, length))
}

func readSums(ctx context.Context, part io.Reader) (sums []byte, _ error) {
	block := make([]byte, blockBytes)
	for ctx.Err() == nil {
		n, err := io.ReadFull(part, block)
		if errors.Is(err, io.EOF) {
			return sums, nil
		}
		if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
			return nil, err
		}
		sums = binary.LittleEndian.AppendUint32(sums, crc(block[:n]))
	}
	return nil, ctx.Err()
}

// writeChecksums completes the checkpoint in dir.
func writeChecksums(ctx context.Context, dir string) error {
	if _, err := os.Stat(filepath.Join(dir, pagesMetaFile)); errors.Is(err, os.ErrNotExist) {
		return nil // another build of gVisor has written one compressed file
	}
	all := map[string]checksum{}
	for _, name := range filesToCheck(dir) {
		path := filepath.Join(dir, name)
		info, err := os.Stat(path)
		if err != nil {
			return err
		}
		sums, err := blockSums(ctx, path, info.Size())
		if err == nil && name == pagesFile {
			err = os.WriteFile(filepath.Join(dir, pageSumsFile), sums, 0o600)
		}
		if err != nil {
			return err
		}
		all[name] = checksum{info.Size(), info.ModTime().UnixNano(), crc(sums)}
	}
	b, err := json.Marshal(all)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, checksumsFile), b, 0o600)
}

// hasChecksums is false for the checkpoints of releases up to 0.2.0.
func hasChecksums(dir string) bool {
	_, first := os.Stat(filepath.Join(dir, checksumsFile))
	_, second := os.Stat(filepath.Join(dir, pageSumsFile))
	return !errors.Is(first, os.ErrNotExist) || !errors.Is(second, os.ErrNotExist)
}

func readChecksums(dir string) (all map[string]checksum, _ error) {
	b, err := os.ReadFile(filepath.Join(dir, checksumsFile))
	if err == nil {
		err = json.Unmarshal(b, &all)
	}
	if err != nil {
		return nil, savedstate.Damaged(checksumsFile, err)
	}
	return all, nil
}

// Verify implements runtime.Driver.
func (d *Driver) Verify(ctx context.Context, dir string, quick bool) error {
	if !isPacked(dir) && !hasChecksums(dir) {
		if _, err := os.Stat(filepath.Join(dir, checkpointFile)); err != nil {
			return savedstate.Damaged(checkpointFile, err)
		}
		return nil
	}
	err := verify(ctx, dir, quick)
	if errors.Is(err, fault.MemoryImageDamaged) && !isPacked(dir) {
		distrust(dir)
	}
	return err
}

// verify returns fault.MemoryImageDamaged unless the checkpoint in dir matches its checksums. For a
// shared restore, which verifies pages as it uses them, it reads pagesFile only if that was modified.
func verify(ctx context.Context, dir string, shared bool) error {
	all, err := readChecksums(dir)
	if err != nil {
		return err
	}
	for _, name := range filesToCheck(dir) {
		err := all[name].check(ctx, filepath.Join(dir, name), shared && name == pagesFile)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			return savedstate.Damaged(name, err)
		}
	}
	return nil
}

func (c checksum) check(ctx context.Context, path string, onlyIfModified bool) error {
	switch info, err := os.Stat(path); {
	case err != nil:
		return err
	case info.Size() != c.Size:
		return errors.New("wrong size")
	case onlyIfModified && info.ModTime().UnixNano() == c.Modified:
		return nil
	}
	switch sums, err := blockSums(ctx, path, c.Size); {
	case err != nil:
		return err
	case crc(sums) != c.CRC:
		return errors.New("wrong checksum")
	case onlyIfModified: // an intact copy, such as one from a backup
		_ = os.Chtimes(path, time.Time{}, time.Unix(0, c.Modified)) // otherwise it is only read again
	}
	return nil
}

// distrust makes a restore read all of the checkpoint in dir.
func distrust(dir string) {
	if image, err := packs.OpenImage(filepath.Dir(dir)); err == nil {
		image.Distrust()
		image.Close()
	}
	_ = os.Chtimes(filepath.Join(dir, pagesFile), time.Time{}, time.Now()) // it may have been deleted
}
