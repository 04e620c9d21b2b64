// Package backup writes the state of one machine to an archive, and restores it.
//
// An archive is a zstd-compressed tar file whose names are relative to the data directory. A
// skippable zstd frame at its end holds the SHA-256 of everything before it, so standard tools can
// read it, and a restore can reject a damaged one before it writes anything.
package backup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"io"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/ctxio"
)

const (
	format = 1

	// metaDir holds what describes the backup and its configuration.
	metaDir      = "restored"
	manifestName = metaDir + "/manifest.json"
	settingsName = metaDir + "/settings.json"
	configName   = metaDir + "/paddock.yaml" // written by a restore, from settingsName
	filesDir     = metaDir + "/files/"       // the files that settings name, by the setting's key
	originalDir  = metaDir + "/original/"    // the configuration files as they were
	databaseName = "paddock.db"

	// A file with holes is stored under its name plus sparseSuffix, as a sequence of extents: a
	// big-endian 64-bit offset and length, and the data. sizeRecord has the file's size.
	sparseSuffix = ".sparse"
	sizeRecord   = "PADDOCK.size"

	// trailerHeader is the magic number and length of the skippable frame (RFC 8878, 3.1.2).
	trailerHeader = "\x50\x2a\x4d\x18\x20\x00\x00\x00"
	trailerSize   = int64(len(trailerHeader) + sha256.Size)
)

// Manifest describes a backup. It holds no secret.
type Manifest struct {
	Format    int       `json:"format"`
	Version   string    `json:"version"` // of Paddock
	CreatedAt time.Time `json:"created_at"`
	DataDir   string    `json:"data_dir"`
	NodeID    string    `json:"node_id"`
	Database  bool      `json:"database"`
	Sandboxes int       `json:"sandboxes"`
	Snapshots int       `json:"snapshots"`
	Volumes   int       `json:"volumes"`
	// DurableCopies counts the copies that have all of their chunks.
	DurableCopies int `json:"durable_copies"`
	// WithoutMemory names the running sandboxes of which it has only the files and volumes.
	WithoutMemory []string `json:"without_memory,omitempty"`
	// Evicted counts the sandboxes that the saved database has only in the object store. EvictedIDs has the first thousand.
	Evicted    int      `json:"evicted,omitempty"`
	EvictedIDs []string `json:"evicted_ids,omitempty"`
	// Omitted says what the backup lacks, and what to do about it.
	Omitted []string `json:"omitted"`
}

type extent struct{ Offset, Length int64 }

func invalid(format string, args ...any) error {
	return fault.New(fault.BackupInvalid, format, args...)
}

// verify checks the trailer of an archive of the given size, and returns what precedes it.
func verify(ctx context.Context, archive io.ReaderAt, size int64) (io.Reader, error) {
	trailer := make([]byte, trailerSize)
	if _, err := archive.ReadAt(trailer, max(size-trailerSize, 0)); err != nil || !bytes.HasPrefix(trailer, []byte(trailerHeader)) {
		return nil, invalid("the archive is truncated, or was not written by `paddock backup`")
	}
	sum := sha256.New()
	if _, err := io.Copy(sum, ctxio.Reader(ctx, io.NewSectionReader(archive, 0, size-trailerSize))); err != nil {
		return nil, err
	}
	if !bytes.Equal(sum.Sum(nil), trailer[len(trailerHeader):]) {
		return nil, invalid("the archive does not match its checksum")
	}
	return io.NewSectionReader(archive, 0, size-trailerSize), nil
}
