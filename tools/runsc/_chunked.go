// Package tmpfs is gVisor's. scripts/runsc.sh adds this file of ours to it, in place of
// callbacks that hold whole files in the sandbox's memory when a layer is saved or loaded.
// Drop it when TestFilesLargerThanMemorySurviveAPause passes without it.
package tmpfs

import (
	"archive/tar"
	"bytes"
	"fmt"
	"io"
	"os"

	"gvisor.dev/gvisor/pkg/context"
	"gvisor.dev/gvisor/pkg/usermem"
)

// eachChunk calls do with a buffer and a cursor for each part of a locked file.
func eachChunk(file *regularFile, size int64, do func(chunk []byte, at int64, cursor *regularFileReadWriter) error) (err error) {
	buf := make([]byte, min(size, 1<<20))
	for at := int64(0); at < size && err == nil; at += int64(len(buf)) {
		cursor := getRegularFileReadWriter(file, at, 0)
		err = do(buf[:min(size-at, int64(len(buf)))], at, cursor)
		putRegularFileReadWriter(cursor)
	}
	return err
}

type chunkedSaver struct{ tarDefaultWriterCallbacks }

func (s chunkedSaver) regularFileWrite(ctx context.Context, file *regularFile, archive *tar.Writer) error {
	file.inode.mu.Lock()
	defer file.inode.mu.Unlock()
	return eachChunk(file, s.regularFileSize(file), func(chunk []byte, at int64, cursor *regularFileReadWriter) error {
		if n, err := usermem.BytesIOSequence(chunk).CopyOutFrom(ctx, cursor); n != int64(len(chunk)) {
			return fmt.Errorf("save a file: short read at byte %d: %v", at+n, err)
		}
		_, err := archive.Write(chunk)
		return err
	})
}

// chunkedLoader notes where contents lie, and reads them when their file exists. The
// archive has no sparse entries: the cubelet writes it.
type chunkedLoader struct {
	archive *os.File
	starts  map[*tar.Header]int64
}

// chunked replaces the callbacks that buffer, where the archive can be read twice.
func chunked(source io.Reader, usual tarReaderCallbacks) tarReaderCallbacks {
	archive, seeks := source.(*os.File)
	if _, buffers := usual.(*tarDefaultReaderCallbacks); !buffers || !seeks {
		return usual
	}
	return chunkedLoader{archive, map[*tar.Header]int64{}}
}

func (l chunkedLoader) regularFileRead(_ context.Context, entry *tar.Header, _ *tar.Reader) (err error) {
	l.starts[entry], err = l.archive.Seek(0, io.SeekCurrent)
	return err
}

func (l chunkedLoader) regularFileSetContents(ctx context.Context, entry *tar.Header, file *regularFile) error {
	file.inode.mu.Lock()
	defer file.inode.mu.Unlock()
	return eachChunk(file, entry.Size, func(chunk []byte, at int64, cursor *regularFileReadWriter) error {
		if _, err := l.archive.ReadAt(chunk, l.starts[entry]+at); err != nil {
			return fmt.Errorf("load %s: %w", entry.Name, err)
		}
		// Holes stay holes. The last chunk is written anyway: it gives the file its size.
		if at+int64(len(chunk)) < entry.Size && bytes.Count(chunk, []byte{0}) == len(chunk) {
			return nil
		}
		if n, err := usermem.BytesIOSequence(chunk).CopyInTo(ctx, cursor); n != int64(len(chunk)) {
			return fmt.Errorf("load %s: short write at byte %d: %v", entry.Name, at+n, err)
		}
		return nil
	})
}
