package templatecenter

import (
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"log/slog"
	"mime/multipart"
	"net/http"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/installation"
	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/platform/chunks"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/ctxio"
	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/templates/artifact"
	"github.com/paddock-dev/paddock/internal/templates/rootfs"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

const (
	// moveWait is how long a move waits for a build of the same artifact.
	moveWait   = 30 * time.Second
	maxReceipt = 64 << 20
	maxField   = 256
)

// copier is a store that can store a file without removing it.
type copier interface {
	Copy(ctx context.Context, key, path string) error
}

// findLegacy returns the directory that was the store before the backend changed, or nil. Artifacts are
// served from it until they are migrated.
func findLegacy(a config.ArtifactStore) *artifact.Store {
	if a.Backend == "dir" {
		return nil
	}
	return artifact.FindDir(a.Dir)
}

// openData opens key in the store, falling back to the legacy directory.
func (c *Center) openData(ctx context.Context, key string) (io.ReadSeekCloser, blob.Info, error) {
	data, info, err := c.artifacts.Open(ctx, key)
	if errors.Is(err, fault.ArtifactNotFound) && c.legacy != nil {
		return c.legacy.Open(ctx, key)
	}
	return data, info, err
}

// statData looks up key in the store, falling back to the legacy directory.
func (c *Center) statData(ctx context.Context, key string) (info blob.Info, legacy bool, err error) {
	info, err = c.artifacts.Stat(ctx, key)
	if errors.Is(err, fault.ArtifactNotFound) && c.legacy != nil {
		info, err = c.legacy.Stat(ctx, key)
		return info, true, err
	}
	return info, false, err
}

// ownsLegacy reports whether there is a legacy directory, and no other installation has marked it.
func (c *Center) ownsLegacy(ctx context.Context) (bool, error) {
	if c.legacy == nil {
		return false, nil
	}
	_, foreign, err := installation.Peek(ctx, c.db, c.legacy)
	return err == nil && !foreign, err
}

// removeLegacy removes key from this installation's legacy directory, if there is one.
func (c *Center) removeLegacy(ctx context.Context, key string) error {
	if own, err := c.ownsLegacy(ctx); !own {
		return err
	}
	return c.legacy.Remove(ctx, key)
}

// requireArtifact validates an ID from a request and returns its row, or fault.ArtifactNotFound.
func (c *Center) requireArtifact(ctx context.Context, id string) (a template.Artifact, err error) {
	if err := template.CheckID(id); err != nil {
		return a, err
	}
	if _, err := c.readyStore(); err != nil {
		return a, err
	}
	a, found, err := c.findArtifact(ctx, template.ArtifactID(id))
	if err == nil && !found {
		err = fault.New(fault.ArtifactNotFound, "artifact %q", id)
	}
	return a, err
}

// serveStat reports the location and size of an artifact's data.
func (c *Center) serveStat(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	depth := roleapi.CheckDepth(q.Get("depth"))
	if q.Get("verify") == "true" {
		depth = roleapi.CheckContent
	}
	resp, err := c.stat(r.Context(), q.Get("artifact_id"), depth)
	serve.Reply(w, r, resp, err)
}

func (c *Center) artifactResponse(id template.ArtifactID, status string) roleapi.TCArtifactAnswer {
	key := objectKey(id)
	return roleapi.TCArtifactAnswer{Status: status, ArtifactID: string(id), Backend: c.artifacts.Backend(), ObjectKey: key, Path: c.artifacts.Location(key)}
}

func (c *Center) stat(ctx context.Context, id string, depth roleapi.CheckDepth) (s roleapi.TCArtifactAnswer, err error) {
	a, err := c.requireArtifact(ctx, id)
	if err != nil {
		return s, err
	}
	s = c.artifactResponse(a.ID, roleapi.DataPresent)
	searched := c.storeName(ctx)
	data, info, err := c.artifacts.Open(ctx, objectKey(a.ID))
	if s.Legacy = errors.Is(err, fault.ArtifactNotFound) && c.legacy != nil; s.Legacy {
		data, info, err = c.legacy.Open(ctx, objectKey(a.ID))
	}
	if err == nil {
		defer data.Close()
		s.SizeBytes = info.Size
		if depth == roleapi.CheckContent {
			s.SHA256, _, err = sumOf(ctx, buffered(data))
		} else {
			err = c.checkPresent(ctx, a, data, s.Legacy || s.Backend == "dir", depth)
		}
	}
	return s, c.confirmMissing(ctx, a, searched, corruptAsMissing(err))
}

// corruptAsMissing reports an image that lacks a chunk as missing, so that the master replaces it.
func corruptAsMissing(err error) error {
	if errors.Is(err, fault.ArtifactCorrupt) {
		return fault.New(fault.ArtifactNotFound, "%v", err)
	}
	return err
}

// buffered reads an image in parts that span several chunks.
func buffered(image io.Reader) io.Reader { return bufio.NewReaderSize(image, chunks.ReadSize) }

// sumOf returns the hex SHA-256 and the size of data.
func sumOf(ctx context.Context, data io.Reader) (sum string, size int64, err error) {
	h := sha256.New()
	size, err = io.Copy(h, ctxio.Reader(ctx, data))
	return hex.EncodeToString(h.Sum(nil)), size, err
}

// serveMove copies an artifact's data from the legacy directory to the store. It removes the legacy copy
// once the row refers to the store. It is idempotent.
func (c *Center) serveMove(w http.ResponseWriter, r *http.Request) {
	var req roleapi.TCArtifactRequest
	err := serve.ReadJSON(r, maxBody, &req)
	var resp roleapi.TCArtifactAnswer
	if err == nil {
		resp, err = c.withReady(r.Context(), req.ArtifactID, c.moveLocked)
	}
	serve.Reply(w, r, resp, err)
}

// withReady calls do with the row of an artifact that is ready or in one of the other states, while
// holding its lock.
func (c *Center) withReady(ctx context.Context, id string, do func(context.Context, template.Artifact) (roleapi.TCArtifactAnswer, error), others ...template.ArtifactState) (s roleapi.TCArtifactAnswer, err error) {
	a, err := c.requireArtifact(ctx, id)
	if err != nil {
		return s, err
	}
	if err := c.guard.BeforeWrite(ctx); err != nil {
		return s, err
	}
	defer c.guard.AfterWrite()
	locked, err := c.db.WithLock(ctx, lockOf(a.ID), moveWait, func(ctx context.Context) error {
		if a, err = c.requireArtifact(ctx, id); err != nil {
			return err
		}
		if a.State != template.ArtifactReady && !slices.Contains(others, a.State) {
			return fault.New(fault.StateConflict, "artifact %s is %s", a.ID, a.State)
		}
		s, err = do(ctx, a)
		return err
	})
	if err == nil && !locked {
		err = fault.New(fault.PeerUnavailable, "artifact %s is being built or removed", id)
	}
	return s, err
}

func (c *Center) moveLocked(ctx context.Context, a template.Artifact) (s roleapi.TCArtifactAnswer, err error) {
	s = c.artifactResponse(a.ID, roleapi.DataReused)
	searched := c.storeName(ctx)
	info, legacy, err := c.statData(ctx, objectKey(a.ID))
	if err != nil {
		return s, c.confirmMissing(ctx, a, searched, corruptAsMissing(err))
	}
	s.SizeBytes = info.Size
	switch {
	case info.Size != a.SizeBytes:
		return s, fault.New(fault.ArtifactLost, "artifact %s has %d bytes, but the database records %d", a.ID, info.Size, a.SizeBytes)
	case legacy:
		s.Status, s.SHA256 = roleapi.DataUploaded, a.SHA256
		return s, c.copyLegacy(ctx, a)
	}
	if err := c.recordStore(ctx, a.ID, c.artifacts); err != nil { // an earlier call may have crashed after copying
		return s, err
	}
	if a.Backend == c.artifacts.Backend() && c.legacy != nil {
		if err := c.guard.CheckDelete(ctx); err != nil {
			return s, err
		}
		// The row refers to the new store, so the legacy copy is no longer needed.
		defer c.gc.removed.Fire()
		return s, errors.Join(c.removeLegacy(ctx, objectKey(a.ID)), c.removeLegacy(ctx, receiptKey(a.ID)))
	}
	return s, nil
}

// copyLegacy verifies an artifact in the legacy directory, and copies it and its receipt to the store.
func (c *Center) copyLegacy(ctx context.Context, a template.Artifact) error {
	store, ok := c.artifacts.Store.(copier)
	if !ok {
		return fault.New(fault.Internal, "store %s does not accept copies", c.artifacts.Backend())
	}
	data, _, err := c.legacy.Open(ctx, objectKey(a.ID))
	if err != nil {
		return err
	}
	defer data.Close()
	sum, _, err := sumOf(ctx, buffered(data))
	if err != nil && !errors.Is(err, fault.ArtifactCorrupt) {
		return fault.Wrap(fault.StoreUnavailable, err, "artifact %s", a.ID)
	}
	if sum != a.SHA256 {
		return fault.New(fault.ArtifactLost, "artifact %s in %s does not match its recorded sha256", a.ID, c.legacy.Location(""))
	}
	if _, err := c.legacy.Stat(ctx, receiptKey(a.ID)); err == nil {
		if err := store.Copy(ctx, receiptKey(a.ID), c.legacy.Location(receiptKey(a.ID))); err != nil {
			return err
		}
	} else if !errors.Is(err, fault.ArtifactNotFound) {
		return err
	}
	if err := fail.Point("templatecenter.before_move"); err != nil {
		return err
	}
	if err := c.copyImage(ctx, a, data, store); err != nil {
		return err
	}
	// On S3, a shared chunk that is damaged is rewritten only when an image is replaced.
	if c.artifacts.Chunked && !c.hasIntactData(ctx, a) {
		if err := c.copyImage(ctx, a, data, store); err != nil {
			return err
		}
	}
	// Record the new store only after it has the data.
	if err := c.recordStore(ctx, a.ID, c.artifacts); err != nil {
		return err
	}
	c.metrics.bytes.WithLabelValues("stored").Add(float64(a.SizeBytes))
	c.log.InfoContext(ctx, "migrated artifact data", slog.String("artifact_id", string(a.ID)), slog.String("store", c.artifacts.Backend()))
	return fail.Point("templatecenter.after_move")
}

// copyImage stores an image of the legacy directory. If either side has chunks, it needs a scratch file.
func (c *Center) copyImage(ctx context.Context, a template.Artifact, data io.ReadSeeker, store copier) error {
	if f, ok := data.(*os.File); ok && !c.artifacts.Chunked {
		return store.Copy(ctx, objectKey(a.ID), f.Name())
	}
	if err := c.checkScratchSpace(ctx, string(a.ID), a.SizeBytes); err != nil {
		return err
	}
	file := rootfs.Target(c.cfg.TemplateCenter.WorkDir, "move-"+string(a.ID))
	defer func() { _ = os.Remove(file) }() // already gone if Put succeeded
	if _, err := data.Seek(0, io.SeekStart); err != nil {
		return err
	}
	if _, _, err := save(ctx, file, buffered(data), a.SizeBytes); err != nil {
		return err
	}
	return c.artifacts.PutFile(ctx, objectKey(a.ID), file)
}

// serveUpload receives an artifact's data from a master that has it on its local disk, or reads it
// from a host after the store has lost it.
func (c *Center) serveUpload(w http.ResponseWriter, r *http.Request) {
	resp, err := c.upload(r)
	serve.Reply(w, r, resp, err)
}

// upload reads a form of artifact_id, an optional receipt, and file, in this
// order.
func (c *Center) upload(r *http.Request) (s roleapi.TCArtifactAnswer, err error) {
	form, err := r.MultipartReader()
	if err != nil {
		return s, fault.Wrap(fault.InvalidInput, err, "an upload must be a multipart form with artifact_id and file")
	}
	part, err := nextPart(form, "artifact_id")
	if err != nil {
		return s, err
	}
	id, err := io.ReadAll(io.LimitReader(part, maxField))
	if err != nil {
		return s, fault.Wrap(fault.InvalidInput, err, "field artifact_id")
	}
	return c.withReady(r.Context(), string(id), func(ctx context.Context, a template.Artifact) (roleapi.TCArtifactAnswer, error) {
		return c.uploadLocked(ctx, form, a)
	}, template.ArtifactFailed)
}

// nextPart returns the next part of a form, which must have one of the names.
func nextPart(form *multipart.Reader, names ...string) (*multipart.Part, error) {
	part, err := form.NextPart()
	if err != nil {
		return nil, fault.Wrap(fault.InvalidInput, err, "the form has no field %s", names[0])
	}
	if slices.Contains(names, part.FormName()) {
		return part, nil
	}
	return nil, fault.New(fault.InvalidInput, "found form field %.80q where %s is expected", part.FormName(), names[0])
}

func (c *Center) uploadLocked(ctx context.Context, form *multipart.Reader, a template.Artifact) (s roleapi.TCArtifactAnswer, err error) {
	s = c.artifactResponse(a.ID, roleapi.DataReused)
	s.SizeBytes, s.SHA256 = a.SizeBytes, a.SHA256
	if c.hasIntactData(ctx, a) {
		return s, c.recordStore(ctx, a.ID, c.artifacts) // an earlier call may have crashed after storing
	}
	file := rootfs.Target(c.cfg.TemplateCenter.WorkDir, "upload-"+string(a.ID))
	receipt := file + ".receipt"
	defer func() { // already gone if Put succeeded
		_ = os.Remove(file)
		_ = os.Remove(receipt)
	}()
	part, err := nextPart(form, "file", "receipt")
	if err != nil {
		return s, err
	}
	hasReceipt := part.FormName() == "receipt"
	if hasReceipt {
		if _, _, err := save(ctx, receipt, part, maxReceipt); err != nil {
			return s, err
		}
		if part, err = nextPart(form, "file"); err != nil {
			return s, err
		}
	}
	sum, size, err := save(ctx, file, part, a.SizeBytes)
	switch {
	case err != nil:
		return s, err
	case size == 0:
		return s, fault.New(fault.InvalidInput, "the file is empty")
	case size != a.SizeBytes || sum != a.SHA256:
		return s, fault.New(fault.InvalidInput, "artifact %s: the file has %d bytes and sha256 %s, but the database records %d and %s", a.ID, size, sum, a.SizeBytes, a.SHA256)
	}
	if hasReceipt {
		if err := c.artifacts.PutFile(ctx, receiptKey(a.ID), receipt); err != nil {
			return s, err
		}
	}
	if err := c.artifacts.PutFile(ctx, objectKey(a.ID), file); err != nil {
		return s, err
	}
	c.downloads.Delete(a.ID)
	if err := c.recordStore(ctx, a.ID, c.artifacts); err != nil { // as in copyLegacy
		return s, err
	}
	s.Status = roleapi.DataUploaded
	c.metrics.bytes.WithLabelValues("stored").Add(float64(a.SizeBytes))
	return s, fail.Point("templatecenter.after_upload")
}

// hasIntactData reports whether the store has the artifact with the recorded size and digest.
func (c *Center) hasIntactData(ctx context.Context, a template.Artifact) bool {
	data, info, err := c.artifacts.Open(ctx, objectKey(a.ID))
	if err != nil {
		return false
	}
	defer data.Close()
	if info.Size != a.SizeBytes {
		return false
	}
	sum, _, err := sumOf(ctx, buffered(data))
	return err == nil && sum == a.SHA256
}

// save copies r to a new file, and fails if it has more than limit bytes.
func save(ctx context.Context, path string, r io.Reader, limit int64) (sum string, size int64, err error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return "", 0, fault.Wrap(fault.DataDirUnusable, err, "templatecenter.work_dir")
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	read := &errorTrackingReader{r: r}
	sum, size, err = sumOf(ctx, io.TeeReader(io.LimitReader(read, limit+1), f))
	switch {
	case read.err != nil: // the sender failed, not the disk
		return "", 0, fault.Wrap(fault.InvalidInput, read.err, "the upload was interrupted after %d bytes", size)
	case errors.Is(err, unix.ENOSPC), errors.Is(err, unix.EDQUOT):
		return "", 0, fault.Wrap(fault.DiskFull, err, "templatecenter.work_dir")
	case err != nil:
		return "", 0, fault.Wrap(fault.DataDirUnusable, err, "templatecenter.work_dir")
	case size > limit:
		return "", 0, fault.New(fault.InvalidInput, "the upload exceeds the expected %d bytes", limit)
	}
	return sum, size, nil
}

// errorTrackingReader records read errors, to distinguish them from write errors.
type errorTrackingReader struct {
	r   io.Reader
	err error
}

func (f *errorTrackingReader) Read(b []byte) (int, error) {
	n, err := f.r.Read(b)
	if err != nil && !errors.Is(err, io.EOF) {
		f.err = err
	}
	return n, err
}
