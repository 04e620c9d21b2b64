package rootfs

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"uuid"

	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/internal/templates/rootfs/ext4"
	"github.com/paddock-dev/paddock/internal/templates/rootfs/receipt"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// Result describes a built image.
type Result struct {
	SHA256    string
	SizeBytes int64
	Entries   int64 // directory entries, excluding the root
	Receipt   *Receipt
}

// All images use the same seeds, so unchanged directories and metadata stay byte-identical between
// versions.
var (
	hashSeed     = [16]byte{'p', 'a', 'd', 'd', 'o', 'c', 'k', ' ', 'r', 'o', 'o', 't', 'f', 's', ' ', '1'}
	checksumSeed = uint32(0x70616464)
)

// build is one attempt to build an image.
type build struct {
	reference   string
	digest      string
	key         string // content key
	layers      []layerSource
	local       []*os.File // the layers, if all are verified and uncompressed files
	known       *KnownChunks
	tenant      string
	uncached    bool
	consumer    *Consumer // nil: the image becomes a file
	limits      Limits
	policy      Policy
	injection   injection
	dir         string // private scratch directory
	enterPhase  func(template.Phase)
	ensureSpace func(ctx context.Context, need int64) error

	writer *imageWriter
	files  []*os.File
}

func (b *build) options() ext4.Options {
	o := ext4.Options{HashSeed: hashSeed, ChecksumSeed: &checksumSeed, Label: "paddock"}
	if key, err := hex.DecodeString(b.key); err == nil {
		copy(o.UUID[:], key)
	}
	// Set the version and variant bits of a name-based UUID.
	o.UUID[6] = o.UUID[6]&0x0F | 0x50
	o.UUID[8] = o.UUID[8]&0x3F | 0x80
	return o
}

// run builds the image in the scratch directory and returns its path, unless it has a consumer, and its
// receipt. The caller closes b.files.
func (b *build) run(ctx context.Context) (file string, r *Receipt, err error) {
	f, err := b.create("image")
	if err != nil {
		return "", nil, err
	}
	if b.writer, err = newImageWriter(f, b.limits, b.policy, b.options()); err != nil {
		return "", nil, err
	}
	defer b.writer.stop()
	b.writer.flush.disabled = b.consumer != nil
	r = &Receipt{Version: receipt.Version, Format: Format, Reference: b.reference, Digest: b.digest, ContentKey: b.key, Policy: b.policy.String(), ChunkBytes: ChunkSize}
	apply := b.applyLayers
	if b.local != nil {
		apply = b.applyLocalLayers
	}
	if r.Layers, err = apply(ctx); err != nil {
		return "", nil, err
	}
	inj, err := b.writer.inject(ctx, b.injection)
	if err != nil {
		return "", nil, fmt.Errorf("image %s: inject files: %w", b.reference, err)
	}
	r.Injected, r.NotWritten = inj.injected, inj.skipped
	if r.Compacted, err = b.finishContents(ctx); err != nil {
		return "", nil, err
	}
	b.enterPhase(template.PhaseBuildingExt4)
	if err := b.finish(r); err != nil {
		return "", nil, err
	}
	if b.consumer != nil {
		return "", r, b.scanAndSum(ctx, r)
	}
	if len(b.writer.deferred) > 0 {
		file, err = b.assemble(ctx, r)
		return file, r, err
	}
	f = b.writer.file
	return f.Name(), r, b.syncAndSum(ctx, f, r)
}

func (b *build) create(name string) (*os.File, error) {
	f, err := os.OpenFile(filepath.Join(b.dir, name), os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, diskFault(err, b.dir)
	}
	b.files = append(b.files, f)
	return f, nil
}

// applyLayers decodes the layers concurrently and applies them in order.
func (b *build) applyLayers(ctx context.Context) (out []receipt.Layer, err error) {
	// Allow for each entry's header and padding on top of the file contents.
	maxBytes := b.limits.FileBytes + b.limits.Entries*2048 + 1<<20
	packed := slices.DeleteFunc(slices.Clone(b.layers), func(l layerSource) bool { return l.unpacked != nil })
	feeds := newFeeds(ctx, packed, b.dir, maxBytes)
	defer func() {
		if closeErr := feeds.close(); err == nil {
			err = diskFault(closeErr, b.dir)
		}
	}()
	out = []receipt.Layer{}
	next := feeds.list
	for i, l := range b.layers {
		applied := receipt.Layer{Digest: l.digest, DiffID: l.diffID, SizeBytes: l.size}
		if l.unpacked != nil {
			applied.ArchiveBytes = l.unpacked.Size
			applied.Entries, err = b.writer.applyLocalLayer(ctx, &localLayer{l.unpacked.File, l.diffID}, l.unpacked.Size)
		} else {
			applied.Entries, applied.ArchiveBytes, err = b.applyFeed(ctx, next[0])
			next = next[1:]
		}
		if err != nil {
			return nil, layerFault(err, b.reference, i)
		}
		if err := fail.Point("rootfs.layer"); err != nil {
			return nil, err
		}
		out = append(out, applied)
	}
	return out, nil
}

func (b *build) applyFeed(ctx context.Context, f *feed) (entries, size int64, err error) {
	if f.layer.draft != nil {
		entries, err = b.writer.applyAndKeep(ctx, f, f.layer.draft, f.layer.diffID)
	} else {
		entries, err = b.writer.applyLayer(ctx, f)
	}
	if err != nil {
		return 0, 0, f.cause(err)
	}
	return entries, f.size, nil
}

// applyLocalLayers is applyLayers for layers whose contents can be deferred.
func (b *build) applyLocalLayers(ctx context.Context) (out []receipt.Layer, _ error) {
	for i, l := range b.layers {
		n, err := b.writer.applyLocalLayer(ctx, &localLayer{b.local[i], l.diffID}, l.size)
		if err != nil {
			return nil, layerFault(err, b.reference, i)
		}
		if err := fail.Point("rootfs.layer"); err != nil {
			return nil, err
		}
		out = append(out, receipt.Layer{Digest: l.digest, DiffID: l.diffID, SizeBytes: l.size, ArchiveBytes: l.size, Entries: n})
	}
	return out, nil
}

// layerFault adds the image and layer number to err.
func layerFault(err error, reference string, at int) error {
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return fmt.Errorf("image %s: layer %d: %w", reference, at+1, err)
}

// finishContents flushes the file contents. If enough of them are dead, it compacts the image into a new
// file.
func (b *build) finishContents(ctx context.Context) (compacted bool, err error) {
	if err := b.writer.flushStream(); err != nil {
		return false, err
	}
	b.writer.pruneDeferred()
	dead, live := b.writer.usage()
	if !shouldCompact(dead, live) {
		return false, b.writer.dropDead()
	}
	if err := b.ensureSpace(ctx, live+headroom); err != nil {
		return false, err
	}
	if err := fail.Point("rootfs.compact"); err != nil {
		return false, err
	}
	f, err := b.create("compact")
	if err != nil {
		return false, err
	}
	old := b.writer.file
	if err := b.writer.compact(ctx, f, b.options()); err != nil {
		return false, err
	}
	return true, diskFault(os.Remove(old.Name()), b.dir)
}

// finish writes the tree and metadata, which completes the image.
func (b *build) finish(r *Receipt) (err error) {
	if r.Counts, err = b.writer.emit(); err != nil {
		return fmt.Errorf("image %s: %w", b.reference, err)
	}
	if err := fail.Point("rootfs.before_finish"); err != nil {
		return err
	}
	if err := b.writer.out.Close(); err != nil {
		return err
	}
	l, err := b.writer.w.Finish()
	if err != nil {
		return fmt.Errorf("image %s: %w", b.reference, err)
	}
	r.SizeBytes, r.FreeBytes, r.Inodes = l.Size, l.FreeBlocks*blockSize, l.Inodes
	r.UUID = uuid.UUID(b.options().UUID).String()
	return nil
}

// syncAndSum syncs and hashes the image concurrently.
func (b *build) syncAndSum(ctx context.Context, f *os.File, r *Receipt) error {
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return diskFault(f.Sync(), b.dir) })
	group.Go(func() error {
		s, err := SumImage(ctx, f, r.SizeBytes)
		r.SHA256, r.Chunks = s.SHA256, s.Chunks
		return diskFault(err, b.dir)
	})
	return group.Wait()
}
