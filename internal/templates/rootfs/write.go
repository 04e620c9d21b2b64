package rootfs

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/atomicfile"
	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/internal/templates/rootfs/source"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

const (
	scratchPrefix = "build-"
	// maxAttempts limits the builds attempted when a cached layer turns out to be corrupt.
	maxAttempts = 3
)

// FileBytes estimates the size of the file that WriteTo creates.
func (im *Image) FileBytes() int64 { return im.uncompressedBytes(0) + im.guestSize + headroom }

// uncompressedBytes estimates the uncompressed size of the layers from index first on.
func (im *Image) uncompressedBytes(first int) (n int64) {
	for i, l := range im.src.Layers {
		if i >= first {
			n += expandedSize(l)
		}
	}
	return n
}

func expandedSize(l source.Layer) int64 {
	if l.Compression == source.None {
		return l.Size
	}
	return l.Size * expansionFactor
}

// WriteTo atomically creates the ext4 image at path, which must be on the same file system as the work
// directory. It leaves no temporary files.
//
// If the work directory is too small, it returns fault.DiskFull before fetching anything. It also returns
// the errors of source.Image.Open, source.Decompress and tarfile.Reader, and fault.LayerDigest, LayerRoot,
// LayerPath, LayerLink, LayerWhiteout, LayerDuplicate, LayerDevice, LayerSetuid, LayerCapability,
// LayerXattr, ImageEntries, ImageBytes, ImageUnfit and BuildFailed.
func (im *Image) WriteTo(ctx context.Context, path string) (Result, error) {
	return im.produce(ctx, path, nil)
}

// produce builds the image for to or, if that is nil, at path.
func (im *Image) produce(ctx context.Context, path string, to *Consumer) (Result, error) {
	// Space is needed for the image, the spooled layers and the cached blobs.
	need := im.FileBytes() + im.uncompressedBytes(1)
	if im.req.Cache != nil {
		need += im.CompressedBytes
	}
	if err := im.ensureSpace(ctx, need); err != nil {
		return Result{}, err
	}
	im.progress.enter(template.PhasePulling)
	for attempt, keep := 1, true; ; attempt++ {
		b, release := im.newBuild(), func() {}
		if b.consumer = to; keep {
			release = im.useUnpacked(ctx, b.layers, need)
		}
		res, err := im.attempt(ctx, b, path)
		if release(); errors.Is(err, errNotKept) {
			keep = false
		} else if err == nil || attempt >= maxAttempts || !errors.Is(err, fault.LayerDamaged) {
			return res, err
		}
	}
}

// attempt runs one build, fetching the layers concurrently.
func (im *Image) attempt(ctx context.Context, b *build, path string) (Result, error) {
	if err := fail.Point("rootfs.pull"); err != nil {
		return Result{}, err
	}
	var err error
	if b.local, err = im.src.Files(ctx); err != nil {
		return Result{}, err
	}
	defer func() {
		for _, f := range b.local {
			_ = f.Close() // read-only
		}
	}()
	ctx, cancel := context.WithCancelCause(ctx)
	fetched := make(chan struct{})
	go func() {
		defer close(fetched)
		if err := im.src.Fetch(ctx); err != nil {
			cancel(err)
		}
	}()
	res, err := b.write(ctx, im.req.WorkDir, path)
	if cause := context.Cause(ctx); err != nil && cause != nil && (errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)) {
		err = cause
	}
	cancel(context.Canceled)
	<-fetched
	return res, err
}

func (im *Image) newBuild() *build {
	b := &build{
		reference: im.Reference, digest: im.Digest, key: im.ContentKey(),
		limits: im.req.Limits.withDefaults(), policy: im.req.Policy.withDefaults(),
		injection:  injection{guestPath: im.req.GuestPath, guestSum: im.guestSum, guestSize: im.guestSize, ca: im.ca, dirs: im.directories(), user: im.Config.User},
		enterPhase: im.progress.enter, ensureSpace: im.ensureSpace, uncached: im.req.Uncached, known: im.req.KnownChunks, tenant: im.req.Tenant,
	}
	for i, l := range im.src.Layers {
		open := func(ctx context.Context) (archiveReader, error) { return im.open(ctx, i) }
		b.layers = append(b.layers, layerSource{digest: l.Digest, size: l.Size, diffID: l.DiffID, open: open})
	}
	return b
}

// layerReader decompresses a layer of the source image.
type layerReader struct {
	io.ReadCloser
	raw io.ReadCloser
}

func (im *Image) open(ctx context.Context, i int) (archiveReader, error) {
	raw, err := im.src.Open(ctx, i)
	if err != nil {
		return nil, err
	}
	if im.src.Layers[i].Compression != source.None {
		raw = newReadAhead(raw)
	}
	plain, err := source.Decompress(raw, im.src.Layers[i].Compression, im.req.Limits.Source)
	if err != nil {
		return nil, errors.Join(source.Cause(raw, err), raw.Close())
	}
	return &layerReader{plain, raw}, nil
}

// Cause implements archiveReader.
func (l *layerReader) Cause(err error) error { return source.Cause(l.raw, err) }

// Close closes the decoder and then its input.
func (l *layerReader) Close() error { return errors.Join(l.ReadCloser.Close(), l.raw.Close()) }

// ensureSpace is EnsureSpace for the work directory.
func (im *Image) ensureSpace(ctx context.Context, need int64) error {
	free := im.req.Free
	if free == nil {
		free = FreeBytes
	}
	return EnsureSpace(ctx, im.cache, im.Reference, im.req.WorkDir, need, func() (int64, error) {
		have, err := free(im.req.WorkDir)
		if err != nil {
			return 0, fault.Wrap(fault.DataDirUnusable, err, "templatecenter.work_dir %s", im.req.WorkDir)
		}
		return have, nil
	})
}

// write runs b in a temporary directory under workDir, and renames the image to path once it is complete
// and synced, or passes it to the consumer.
func (b *build) write(ctx context.Context, workDir, path string) (res Result, err error) {
	if b.dir, err = os.MkdirTemp(workDir, scratchPrefix+"*"); err != nil {
		return res, diskFault(fault.Wrap(fault.DataDirUnusable, err, "templatecenter.work_dir %s", workDir), workDir)
	}
	defer func() {
		for _, f := range b.files {
			_ = f.Close() // what is kept has been synced
		}
		if removeErr := os.RemoveAll(b.dir); removeErr != nil {
			err = errors.Join(err, fault.Wrap(fault.DataDirUnusable, removeErr, "scratch %s", b.dir))
		}
	}()
	file, r, err := b.run(ctx)
	if err != nil {
		return res, err
	}
	if err := fail.Point("rootfs.before_rename"); err != nil {
		return res, err
	}
	res = Result{SHA256: r.SHA256, SizeBytes: r.SizeBytes, Entries: r.Counts.Names, Receipt: r}
	if b.consumer != nil {
		return res, b.consumer.Keep(res, b.writer)
	}
	if err := os.Rename(file, path); err != nil {
		return Result{}, fault.Wrap(fault.BuildFailed, err, "image")
	}
	return res, syncDir(filepath.Dir(path))
}

func syncDir(path string) error { return diskFault(atomicfile.SyncDir(path), path) }

// Target returns a path for WriteTo in the work directory. Sweep removes the file if the process exits
// before moving it.
func Target(workDir, name string) string { return filepath.Join(workDir, scratchPrefix+name+".ext4") }

// ScratchDir creates a temporary directory in the work directory. Sweep removes it if the process exits
// without doing so.
func ScratchDir(workDir string) (string, error) {
	dir, err := os.MkdirTemp(workDir, scratchPrefix+"*")
	if err != nil {
		return "", fault.Wrap(fault.DataDirUnusable, err, "templatecenter.work_dir %s", workDir)
	}
	return dir, nil
}

// Sweep removes an earlier process's temporary files from the work directory.
func Sweep(workDir string) error {
	left, err := filepath.Glob(filepath.Join(workDir, scratchPrefix+"*"))
	if err != nil {
		return err
	}
	var errs []error
	for _, dir := range left {
		errs = append(errs, os.RemoveAll(dir))
	}
	return errors.Join(errs...)
}
