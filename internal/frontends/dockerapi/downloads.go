package dockerapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
)

// maxTaskPrefix leaves room for a hash in the name of a task, which has at most 128 characters.
const maxTaskPrefix = 110

// taskOf returns the task of a recording that has the downloads of an image's containers. It is named after the image,
// because an image's ID differs between installations. The hash keeps apart names that differ only in punctuation.
func taskOf(ref string, img image) string {
	tags, digests := img.names()
	if names := slices.Concat(tags, digests); len(names) > 0 && strings.HasPrefix(img.id(), "sha256:"+strings.TrimPrefix(ref, "sha256:")) {
		ref = names[0]
	}
	name := normalize(ref)
	isPunctuation := func(r rune) bool { return r > unicode.MaxASCII || !unicode.IsLetter(r) && !unicode.IsDigit(r) }
	readable := strings.Join(strings.FieldsFunc(name, isPunctuation), "-")
	return readable[:min(len(readable), maxTaskPrefix)] + "-" + digest([]byte(name))[:12]
}

// recordingFor returns the volumes of a new container, and the name of its part if it records. After an error, or if
// the create fails, the caller must delete that part.
func (s *Server) recordingFor(ctx context.Context, body *createBody, img image) (mounts []client.NamedVolumeMount, part string, err error) {
	if s.Recording == nil || body.offline() {
		return nil, "", nil
	}
	mount := *s.Recording
	mount.Downloads = &client.Downloads{Task: taskOf(body.Image, img), Live: mount.Downloads.Live}
	if !mount.ReadOnly {
		part, err = s.createPart(ctx)
		mount.Name = part
	}
	return []client.NamedVolumeMount{mount}, part, err
}

// downloads is what a server still has to do for a container that records or replays.
type downloads struct {
	c       *container
	task    string
	part    string // its temporary volume, if it records and this server has created it
	checked sync.Once
	sound   bool // the log was read, and shows no fault of the recording
	saved   sync.Once
}

// followDownloads makes the server report the misses of a container, if that records or replays.
func (s *Server) followDownloads(c *container, part string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range c.sandbox.NamedVolumes {
		if m.Downloads != nil && (s.downloads[c.id] == nil || part != "") {
			s.downloads[c.id] = &downloads{c: c, task: m.Downloads.Task, part: part}
		}
	}
}

func (s *Server) downloadsOf(c *container) *downloads {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.downloads[c.id]
}

// check reports the downloads that have not worked. It must precede the sandbox's delete, which deletes the log.
// d may be nil.
func (d *downloads) check() {
	if d == nil {
		return
	}
	d.checked.Do(func() {
		c, ctx := d.c, context.WithoutCancel(d.c.s.ctx)
		if c.failed() != nil { // It has been reported already.
			return
		}
		log, err := retry(ctx, patience, func() (*client.EgressLog, error) { return c.s.API.SandboxEgress(ctx, c.sandbox.SandboxID) })
		if err != nil {
			c.s.recordFailure(c.name, fmt.Errorf("its egress log, which lists the misses of the recording, is lost: %w", err))
			return
		}
		d.sound = true
		for _, e := range log.Entries {
			switch e.Download {
			case "":
			case client.DownloadMissed:
				c.s.recordMiss(c.name, d.describe(e))
			default:
				d.sound = false
				c.s.recordFailure(c.name, d.describe(e))
			}
		}
		if log.Dropped > 0 {
			c.s.recordFailure(c.name, errors.New("its egress log has dropped entries, which may have been misses of the recording"))
		}
	})
}

// describe includes the task, because it names the image of a container whose own name is random.
func (d *downloads) describe(e client.EgressEntry) error {
	subject := "its downloads"
	if e.Name != "" {
		subject = fmt.Sprintf("%s:%d", e.Name, e.Port)
	}
	return fmt.Errorf("%s: %s (task %s)", cmp.Or(e.URL, subject), e.Reason, d.task)
}

// save starts to move what the container has recorded into the recording. The sandbox must be gone, and check must
// have been called. d may be nil.
func (d *downloads) save() {
	if d == nil {
		return
	}
	s := d.c.s
	d.saved.Do(func() {
		s.merges.Go(func() {
			defer s.deletePart(d.part)
			if d.part == "" || !d.sound {
				return
			}
			if err := s.merge(context.WithoutCancel(s.ctx), d.part, d.task); err != nil {
				s.recordFailure(d.c.name, fmt.Errorf("its downloads could not be added to the recording %s: %w", s.Recording.Name, err))
			}
		})
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.downloads, d.c.id)
}

// release does in the background what follows a removal, for a sandbox that something else has ended. Its part would
// otherwise count against the quota until the server stops. d may be nil.
func (d *downloads) release() {
	if d == nil {
		return
	}
	done := d.c.s.track()
	go func() {
		defer done()
		d.check()
		d.save()
	}()
}

// finishDownloads checks the containers that remain when the server has stopped, and completes the recording.
// It removes those that record, because a volume cannot be read while a sandbox writes to it.
func (s *Server) finishDownloads() {
	s.mu.Lock()
	remaining := slices.Collect(maps.Values(s.downloads))
	s.mu.Unlock()
	var group errgroup.Group
	group.SetLimit(maxParallel)
	for _, d := range remaining {
		group.Go(func() error {
			if d.part == "" {
				d.check()
			} else if err := d.c.remove(context.WithoutCancel(s.ctx)); err != nil {
				s.recordFailure(d.c.name, fmt.Errorf("its downloads stay in the volume %s, because its removal failed: %w", d.part, err))
			}
			return nil
		})
	}
	_ = group.Wait() // never fails
	defer time.AfterFunc(longMerge, func() {
		s.Warn("downloads are still being added to the recording; if you interrupt this, delete the volumes with .part- in their names")
	}).Stop()
	s.merges.Wait()
}

// checkRecording makes a missing volume or template stop the server before its first container.
func (s *Server) checkRecording(ctx context.Context) error {
	if s.Recording == nil {
		return nil
	}
	volume, err := s.API.GetVolume(ctx, s.Recording.Name)
	if err != nil || s.Recording.ReadOnly {
		return err
	}
	s.recordingBytes = volume.SizeBytes
	if _, err = s.API.GetTemplate(ctx, mergeTemplate); errors.Is(err, fault.TemplateNotFound) {
		return &fault.Error{
			Code: fault.TemplateNotFound, Message: "recording the downloads of containers needs the template " + mergeTemplate,
			Remedy: "run `paddock tpl starter base`, and `paddock tpl share base` for other tenants",
		}
	}
	return err
}
