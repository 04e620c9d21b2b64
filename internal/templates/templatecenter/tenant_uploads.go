package templatecenter

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"hash"
	"io"
	"log/slog"
	"net/http"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/periodic"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/store/tenantdb"
	"github.com/paddock-dev/paddock/internal/templates/rootfs"
	"github.com/paddock-dev/paddock/internal/templates/rootfs/source"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

const (
	uploadKeyPrefix = "upload-"
	// uploadGrace is the time that a client has between an upload and the job that needs it. The
	// upload is safe from eviction for that long, and then until the job has been built.
	uploadGrace = time.Hour
	// An upload in progress is touched every uploadHeartbeat. After abandonedAfter without a heartbeat, its
	// template center is presumed dead.
	uploadHeartbeat = 20 * time.Second
	abandonedAfter  = 3 * time.Minute
	quotaLockWait   = 30 * time.Second
	// pruneTime is how long a prune removes data before it responds and leaves the rest to the sweep.
	pruneTime = 15 * time.Second
)

var uploadKeyPattern = regexp.MustCompile(`^` + uploadKeyPrefix + `[a-z2-7]{26,}$`)

func (c *Center) serveGetUpload(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	var u template.Upload
	err := c.checkUploadCall(q.Get("ref"))
	if err == nil {
		u, err = c.statUpload(r.Context(), q.Get("tenant"), q.Get("ref"))
	}
	c.replyUpload(w, r, u, err)
}

func (c *Center) servePutUpload(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	u := template.Upload{Tenant: q.Get("tenant"), Ref: q.Get("ref"), Size: r.ContentLength}
	err := c.checkUploadCall(u.Ref)
	if err == nil {
		u, err = c.receiveUpload(r.Context(), u, r.Body)
	}
	c.replyUpload(w, r, u, err)
}

func (c *Center) serveUploadLimits(w http.ResponseWriter, r *http.Request) {
	held, err := store.Read(r.Context(), c.db, func(tx *store.Tx) ([]template.Upload, error) {
		return templatedb.TenantUploads(r.Context(), tx, r.URL.Query().Get("tenant"))
	})
	t := c.cfg.TemplateCenter
	limits := client.UploadLimits{Platform: "linux/" + runtime.GOARCH, MaxBytes: int64(t.MaxUploadMiB) << 20, QuotaBytes: int64(t.UploadQuotaMiB) << 20}
	for _, u := range held {
		limits.UsedBytes += u.Charge()
	}
	serve.Reply(w, r, limits, err)
}

func (c *Center) checkUploadCall(ref string) error {
	if _, err := c.readyStore(); err != nil {
		return err
	}
	return template.CheckUploadRef(ref)
}

func (c *Center) replyUpload(w http.ResponseWriter, r *http.Request, u template.Upload, err error) {
	expires := u.UsedAt.Add(c.cfg.TemplateCenter.UploadTTL).UTC().Format(time.RFC3339)
	serve.Reply(w, r, client.Upload{Ref: u.Ref, SHA256: u.SHA256, SizeBytes: u.Size, ExpiresAt: expires}, err)
}

// receiveUpload stores a user's upload. It reads nothing from body if the upload cannot fit.
func (c *Center) receiveUpload(ctx context.Context, u template.Upload, body io.Reader) (template.Upload, error) {
	t := c.cfg.TemplateCenter
	switch limit := min(t.MaxUploadMiB, t.UploadQuotaMiB); {
	case u.Size < 0:
		return u, fault.New(fault.InvalidInput, "upload %s: the request needs a Content-Length", u.Ref)
	case u.Size > int64(limit)<<20:
		return u, fault.New(fault.UploadTooLarge, "upload %s has %d bytes; the limit is %d MiB", u.Ref, u.Size, limit)
	}
	return c.storeUpload(ctx, u, func(file string) (string, error) {
		if err := c.checkScratchSpace(ctx, "upload", u.Size); err != nil {
			return "", err
		}
		// Other uploads and builds fill the same disk meanwhile.
		sum, size, err := save(ctx, file, &checkedReader{in: body, check: func() error { return c.checkScratchSpace(ctx, "upload", 0) }}, u.Size)
		switch want, addressed := strings.CutPrefix(u.Ref, template.DigestPrefix); {
		case errors.Is(err, fault.DiskFull):
			return "", fault.New(fault.DiskFull, "upload %s: templatecenter.work_dir is full", u.Ref)
		case err != nil:
			return "", err
		case size != u.Size:
			return "", fault.New(fault.InvalidInput, "upload %s has %d bytes instead of %d", u.Ref, size, u.Size)
		case addressed && sum != want:
			return "", fault.New(fault.ChecksumMismatch, "upload %s has the digest sha256:%s", u.Ref, sum)
		}
		return sum, nil
	})
}

// checkScratchSpace returns fault.DiskFull unless the work directory can take size more bytes for ref.
func (c *Center) checkScratchSpace(ctx context.Context, ref string, size int64) error {
	dir, free := c.cfg.TemplateCenter.WorkDir, c.free
	if free == nil {
		free = rootfs.FreeBytes
	}
	return rootfs.EnsureSpace(ctx, c.cache, ref, dir, workReserve+size, func() (int64, error) {
		n, err := free(dir)
		if err != nil {
			return 0, fault.Wrap(fault.DataDirUnusable, err, "templatecenter.work_dir")
		}
		return n, nil
	})
}

// keepUpload stores a file of the work directory under a name, replacing an older upload. The
// file stays in place, and must not be changed afterwards.
func (c *Center) keepUpload(ctx context.Context, tenant, name, source string) error {
	f, err := os.Open(source)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	_, err = c.storeUpload(ctx, template.Upload{Tenant: tenant, Ref: name, Size: info.Size()}, func(file string) (sum string, err error) {
		if os.Link(source, file) == nil {
			sum, _, err = sumOf(ctx, f)
		} else {
			sum, _, err = save(ctx, file, f, info.Size())
		}
		return sum, err
	})
	return err
}

// storeUpload reserves quota for u, lets write create a file with its data, and stores that file.
func (c *Center) storeUpload(ctx context.Context, u template.Upload, write func(file string) (sha256hex string, err error)) (_ template.Upload, err error) {
	u.Key = uploadKeyPrefix + strings.ToLower(rand.Text())
	if err := c.guard.BeforeWrite(ctx); err != nil {
		return u, err
	}
	if err := c.reserveUpload(ctx, u); err != nil {
		return u, err
	}
	file := rootfs.Target(c.cfg.TemplateCenter.WorkDir, u.Key)
	stop := c.startUploadHeartbeat(ctx, u.Key)
	defer func() {
		stop()
		_ = os.Remove(file) // already gone if Put succeeded
		if err != nil {
			c.dropUpload(ctx, u, "")
		}
	}()
	if u.SHA256, err = write(file); err != nil {
		return u, err
	}
	if err := c.artifacts.PutFile(ctx, u.Key, file); err != nil {
		return u, err
	}
	return c.finishUpload(ctx, u)
}

// reserveUpload adds the row of an arriving upload, if evictions could make it fit.
func (c *Center) reserveUpload(ctx context.Context, u template.Upload) error {
	return c.withEvictions(ctx, u, false, func(ctx context.Context, tx *store.Tx, _ []template.Upload) error {
		return templatedb.BeginUpload(ctx, tx, u)
	})
}

// finishUpload gives a stored upload its reference. It evicts others only now, so that a failed upload
// destroys nothing.
func (c *Center) finishUpload(ctx context.Context, u template.Upload) (template.Upload, error) {
	var evicted []template.Upload
	err := c.withEvictions(ctx, u, true, func(ctx context.Context, tx *store.Tx, evict []template.Upload) error {
		for _, e := range evict {
			if retired, err := retireUpload(ctx, tx, e, actionUploadEvict); err != nil || !retired {
				return cmp.Or(err, store.ErrLostRace) // it has just been used
			}
		}
		u.UsedAt, evicted = tx.Now, evict
		return templatedb.FinishUpload(ctx, tx, u)
	})
	if err != nil {
		return u, err
	}
	c.guard.AfterWrite()
	for _, e := range evicted {
		c.dropUpload(ctx, e, "")
	}
	return u, nil
}

// withEvictions calls do, under the lock of the tenant's quota, with the uploads that must go for u to fit.
// Once u has arrived, uploads in progress do not count: each makes its own room.
func (c *Center) withEvictions(ctx context.Context, u template.Upload, arrived bool, do func(context.Context, *store.Tx, []template.Upload) error) error {
	locked, err := c.db.WithLock(ctx, "uploads_"+u.Tenant, quotaLockWait, func(ctx context.Context) error {
		return c.db.Update(ctx, func(tx *store.Tx) error {
			storage, err := tenantdb.LockStorage(ctx, tx, u.Tenant)
			if err != nil {
				return err
			}
			quota := int64(c.cfg.TemplateCenter.UploadQuotaMiB) << 20
			if storage.Limit > 0 {
				quota = min(quota, storage.Limit-storage.Templates-storage.Objects)
			}
			held, err := templatedb.TenantUploads(ctx, tx, u.Tenant)
			if err != nil {
				return err
			}
			held = slices.DeleteFunc(held, func(h template.Upload) bool { return arrived && h.Ref == "" })
			oldest, err := templatedb.OldestActiveJob(ctx, tx, u.Tenant)
			if err != nil {
				return err
			}
			evict, err := template.SelectEvictions(held, u, quota, oldest.Add(-uploadGrace))
			if err != nil {
				return cmp.Or(storage.Fit(u.Charge()), err)
			}
			return do(ctx, tx, evict)
		})
	})
	if err == nil && !locked {
		return fault.New(fault.TooManyWaiting, "upload %s: too many of the tenant's uploads are in progress", u.Ref)
	}
	return err
}

// startUploadHeartbeat protects an upload in progress from the sweep until stop is called.
func (c *Center) startUploadHeartbeat(ctx context.Context, key string) (stop func()) {
	return periodic.Start(ctx, uploadHeartbeat, func(ctx context.Context) {
		// If this keeps failing, the sweep retires the upload and FinishUpload fails.
		_ = c.db.Update(ctx, func(tx *store.Tx) error { return templatedb.TouchUpload(ctx, tx, key) })
	})
}

// useUpload returns an upload's row and restarts its time to live.
func (c *Center) useUpload(ctx context.Context, tenant, ref string) (u template.Upload, err error) {
	err = c.db.Update(ctx, func(tx *store.Tx) (err error) {
		u, err = templatedb.UseUpload(ctx, tx, tenant, ref)
		return err
	})
	return u, err
}

// statUpload is useUpload, and also checks that the store has the data.
func (c *Center) statUpload(ctx context.Context, tenant, ref string) (template.Upload, error) {
	u, err := c.useUpload(ctx, tenant, ref)
	if err != nil {
		return u, err
	}
	info, _, err := c.statData(ctx, u.Key)
	if errors.Is(err, fault.ArtifactNotFound) || err == nil && info.Size != u.Size {
		err = c.uploadLost(ctx, u)
	}
	return u, err
}

// openUpload returns the data of a tenant's upload, or fault.UploadNotFound, and restarts its time
// to live. If the stored data is damaged, the last Read fails with fault.UploadNotFound too.
func (c *Center) openUpload(ctx context.Context, tenant, ref string) (io.ReadCloser, error) {
	r, err := c.readUpload(ctx, tenant, ref)
	if err != nil {
		return nil, err
	}
	return r, nil
}

func (c *Center) readUpload(ctx context.Context, tenant, ref string) (*verifiedReader, error) {
	u, err := c.useUpload(ctx, tenant, ref)
	if err != nil {
		return nil, err
	}
	data, _, err := c.openData(ctx, u.Key)
	if errors.Is(err, fault.ArtifactNotFound) {
		err = c.uploadLost(ctx, u)
	}
	if err != nil {
		return nil, err
	}
	return &verifiedReader{ReadCloser: data, hash: sha256.New(), left: u.Size, want: u.SHA256, mismatch: func() error { return c.uploadLost(ctx, u) }}, nil
}

// uploadLost removes an upload whose data is missing or damaged, so that its client sends it again.
func (c *Center) uploadLost(ctx context.Context, u template.Upload) error {
	c.log.WarnContext(ctx, "the data of an upload is missing or damaged", slog.String("key", u.Key))
	c.dropUpload(ctx, u, actionUploadLost)
	return templatedb.NoUpload(u.Ref)
}

// verifiedReader withholds the last bytes, and fails with the result of mismatch, unless the data
// has the wanted digest.
type verifiedReader struct {
	io.ReadCloser
	hash     hash.Hash
	left     int64
	want     string
	mismatch func() error
	matched  func() // may be nil
}

func (r *verifiedReader) Read(p []byte) (int, error) {
	n, err := r.ReadCloser.Read(p)
	r.hash.Write(p[:n])
	r.left -= int64(n)
	switch {
	case r.left > 0 && !errors.Is(err, io.EOF):
	case hex.EncodeToString(r.hash.Sum(nil)) != r.want:
		return 0, r.mismatch()
	case r.matched != nil:
		r.matched()
	}
	return n, err
}

// uploadedBlobs returns the blobs of an image that the tenant uploaded, or nil for other images.
func (c *Center) uploadedBlobs(tenant, ref string) source.Blobs {
	if !strings.HasPrefix(ref, client.UploadRefPrefix) {
		return nil
	}
	return func(ctx context.Context, digest string) (io.ReadCloser, error) {
		return c.openUpload(ctx, tenant, digest)
	}
}
