package packs

import (
	"archive/tar"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"iter"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
)

func logRecord(kind int64, body []byte) []byte {
	return appendText(appendNumbers(nil, kind), string(body))
}

// logInode takes a regular file's size, its spans, a zero, its runs in packs and a zero.
func logInode(number, kind int64, file ...int64) []byte {
	if file == nil {
		file = []int64{0, 0, 0}
	}
	return logRecord(inodeRecord, appendNumbers(appendNumbers(nil, number, kind, 0, 0, 0, 0o644, 0, 0, 0, 0, 0, 0, file[0], 0), file[1:]...))
}

func logName(parent, child int64, name string) []byte {
	return logRecord(nameRecord, appendText(appendNumbers(nil, parent, child), name))
}

func logCommit(number int64) []byte { return logRecord(commitRecord, appendNumbers(nil, number, 1)) }

func logOf(frames ...[]byte) (log []byte) {
	var sum uint32
	for _, frame := range frames {
		sum = crc32.Update(sum, castagnoli(), frame)
		log = append(binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(log, uint32(len(frame))), sum), frame...)
	}
	return log
}

// described is a sink that lists what it gets.
type described []string

func (d *described) List(list io.Reader) error {
	return readList(context.Background(), list, func(e entry) error {
		*d = append(*d, strings.TrimSpace(e.Name+" "+e.Linkname))
		return nil
	})
}

func (d *described) Pages(_ context.Context, _ bool, runs iter.Seq2[runtime.Run, error]) error {
	for r, err := range runs {
		if err != nil {
			return err
		}
		*d = append(*d, fmt.Sprintf("%d+%d packed=%t", r.Offset/PageSize, r.Length/PageSize, r.From == nil))
	}
	return nil
}

func replay(ctx context.Context, first, second []byte) (string, error) {
	var d described
	j, err := ReadJournal(ctx, []io.ReaderAt{bytes.NewReader(first), bytes.NewReader(second)}, 1<<20)
	if err == nil {
		err = j.Export(ctx, strings.NewReader(""), &d)
	}
	return strings.Join(d, ", "), err
}

var (
	logRoot     = logInode(1, tar.TypeDir)
	firstCommit = slices.Concat(logRoot, logName(1, 2, "a"), logName(1, 2, "b"),
		logInode(2, tar.TypeReg, 3*PageSize, 3*PageSize, 0, 5*PageSize, 0, PageSize, 6*PageSize, 0), logCommit(1))
)

const firstFiles = "., ./a, ./b ./a, 5+1 packed=false, 6+1 packed=true, 7+1 packed=false"

func TestATornLogKeepsItsLastCommit(t *testing.T) {
	log := logOf(firstCommit, logName(1, 0, "a"), slices.Concat(logName(1, 0, "b"), logCommit(2)))
	for end := range len(log) + 1 {
		want, wantErr := firstFiles, error(nil)
		if end < frameHeader+len(firstCommit) {
			want, wantErr = "", ErrNoCommit
		} else if end == len(log) {
			want = "."
		}
		for _, tail := range [][]byte{nil, bytes.Repeat([]byte{0xff}, 100)} {
			if got, err := replay(t.Context(), slices.Concat(log[:end], tail), nil); got != want || !errors.Is(err, wantErr) {
				t.Fatalf("after %d of %d bytes: %q, %v", end, len(log), got, err)
			}
		}
	}
}

func TestTheLogWithTheLaterCommitCounts(t *testing.T) {
	older, newer := logOf(firstCommit), logOf(logRoot, logCommit(2))
	for _, c := range []struct {
		first, second []byte
		want          string
	}{{older, newer, "."}, {newer, older, "."}, {logOf(logRoot), older, firstFiles}} {
		if got, err := replay(t.Context(), c.first, c.second); got != c.want || err != nil {
			t.Errorf("got %q, %v; want %q", got, err, c.want)
		}
	}
}

var hostileRecords = map[string][]byte{
	"a cycle":            logName(1, 1, "self"),
	"a missing inode":    logName(1, 9, "x"),
	"a name that climbs": slices.Concat(logInode(2, tar.TypeDir), logName(1, 2, "..")),
	"a path as a name":   slices.Concat(logInode(2, tar.TypeDir), logName(1, 2, "a/b")),
	"a shared page": slices.Concat(logName(1, 2, "a"), logName(1, 3, "b"),
		logInode(2, tar.TypeReg, 1, 1, 0, 0, 0, 0), logInode(3, tar.TypeReg, 1, 1, 0, 0, 0, 0)),
	"a run outside its file": slices.Concat(logName(1, 2, "a"), logInode(2, tar.TypeReg, 1, 1, 0, 0, 0, PageSize, PageSize, 0)),
	"too many records":       bytes.Repeat(logName(1, 0, "x"), 20_000),
}

func TestHostileJournalsAreRefused(t *testing.T) {
	for name, records := range hostileRecords {
		if got, err := replay(t.Context(), logOf(logRoot, records, logCommit(1)), nil); !errors.Is(err, fault.MemoryImageDamaged) {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}

// The checksum is added, so that the records are reached.
func FuzzJournal(f *testing.F) {
	f.Add(firstCommit)
	for _, records := range hostileRecords {
		f.Add(slices.Concat(logRoot, records[:min(len(records), 200)], logCommit(1)))
	}
	f.Fuzz(func(t *testing.T, records []byte) {
		if _, err := replay(t.Context(), logOf(records), records); err != nil && !errors.Is(err, ErrNoCommit) && !errors.Is(err, fault.MemoryImageDamaged) {
			t.Errorf("an error that a retry would repeat for ever: %v", err)
		}
	})
}
