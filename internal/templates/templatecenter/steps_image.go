package templatecenter

import (
	"cmp"
	"context"
	"errors"
	"os"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/buildplan"
	"github.com/paddock-dev/paddock/internal/templates/rootfs"
	"github.com/paddock-dev/paddock/internal/templates/template"
	"github.com/paddock-dev/paddock/internal/templates/templatecenter/imagebuild"
)

// sandboxImage is the image that a build's sandbox starts from.
type sandboxImage struct {
	*rootfs.Image
	dir      string
	artifact template.ArtifactID // it may not exist yet
}

// openSandboxImage returns the image of a sandbox's layers. If those are a template's, and it has
// the current guest, the artifact is that template's.
func (c *Center) openSandboxImage(ctx context.Context, j claim, root imagebuild.Root) (_ *sandboxImage, err error) {
	settings, im := c.cfg.TemplateCenter, &sandboxImage{}
	if im.dir, err = rootfs.ScratchDir(settings.WorkDir); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, im.close())
		}
	}()
	if err := writeBuiltImage(im.dir, root.Layers, ociConfig(buildplan.Config{})); err != nil {
		return nil, err
	}
	im.Image, err = rootfs.Resolve(ctx, rootfs.Request{
		Reference: "oci:" + im.dir, Local: true, Verified: true, KnownChunks: &c.chunks, GuestPath: settings.GuestBinary, WorkDir: settings.WorkDir, Cache: c.cache, Free: c.free,
		Limits: rootfs.LimitsOf(settings.ImageLimits), Policy: rootfs.PolicyOf(settings.ImagePolicy), Tenant: j.job.Tenant,
	})
	if err != nil {
		return nil, err
	}
	im.artifact = template.ArtifactIDOf(im.ContentKey())
	if root.Artifact == "" {
		return im, nil
	}
	return im, c.db.View(ctx, func(tx *store.Tx) error {
		id := template.ArtifactID(root.Artifact)
		guests, err := templatedb.Versions(ctx, tx, []template.ArtifactID{id})
		if guests[id] == im.GuestSHA256() {
			im.artifact = id
		}
		return err
	})
}

func (im *sandboxImage) close() (err error) {
	if im.Image != nil {
		err = im.Close()
	}
	return errors.Join(err, os.RemoveAll(im.dir))
}

// storeSandboxImage builds the artifact of im, and has the master register and distribute it. If another
// build holds the artifact's lock, it returns an empty response after a short wait.
func (c *Center) storeSandboxImage(ctx context.Context, j claim, rep *reporter, im *sandboxImage) (resp roleapi.BuildSandboxResponse, err error) {
	im.artifact = template.ArtifactIDOf(im.ContentKey())
	_, err = c.withBuildLock(ctx, j, im.artifact, lockPoll, func(ctx context.Context) error {
		done, err := c.ensureArtifact(ctx, j, im.Image, func(format string, args ...any) { rep.logf("  "+format, args...) }, func() {})
		if err != nil {
			return err
		}
		done.SpecFingerprint = done.ContentKey // it has no settings
		resp, err = c.master.CreateBuildSandbox(ctx, string(j.job.ID), roleapi.BuildSandboxRequest{Holder: j.Holder, Epoch: int64(j.Epoch), ArtifactID: done.ArtifactID, Built: &done})
		if err != nil {
			if stillLocked(ctx) {
				c.discardIfRejected(ctx, done, cmp.Or(ctx.Err(), err))
			}
			return err
		}
		c.recordGuestVersion(ctx, im.artifact, im.GuestSHA256())
		return nil
	})
	return resp, err
}

// awaitJob waits for a job that distributes an image.
func (c *Center) awaitJob(ctx context.Context, id template.JobID) error {
	for poll := backoff.New(10*time.Millisecond, 100*time.Millisecond); ; {
		j, err := store.Read(ctx, c.db, func(tx *store.Tx) (template.Job, error) { return templatedb.GetJob(ctx, tx, id) })
		switch {
		case err != nil || j.State == template.JobReady:
			return err
		case !j.State.Active():
			return fault.FromName(j.ErrorCode, 0, "job "+string(id)+": "+j.Error)
		}
		if err := poll.Wait(ctx); err != nil {
			return err
		}
	}
}
