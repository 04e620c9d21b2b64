package dockerapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

const (
	// maxTaskPrefix leaves room for a hash in the name of a task, which has at most 128 characters.
	maxTaskPrefix = 110
	maxPartPrefix = 100    // characters of the recording's name
	mergeTemplate = "base" // the server's merges need it
)

// taskOf returns the task of a recording that has the downloads of an image's containers. It is named after the image,
// because an image's ID differs between installations. The hash keeps apart names that differ only in punctuation.
func taskOf(ref string, img image) string {
	tags, digests := img.names()
	if names := slices.Concat(tags, digests); len(names) > 0 && img.hasID(ref) {
		ref = names[0]
	}
	name := normalize(ref)
	isPunctuation := func(r rune) bool { return r > unicode.MaxASCII || !unicode.IsLetter(r) && !unicode.IsDigit(r) }
	readable := strings.Join(strings.FieldsFunc(name, isPunctuation), "-")
	return readable[:min(len(readable), maxTaskPrefix)] + "-" + digest([]byte(name))[:12]
}

// recordingFor returns the volumes of a new container. A volume has one writer, so a container records into a temporary
// one, its part, which is merged into the recording after the container's removal.
func (s *Server) recordingFor(body *createBody, img image) (mounts []client.NamedVolumeMount, part string, _ error) {
	if s.Recording == nil || body.offline() {
		return nil, "", nil
	}
	mount := *s.Recording
	mount.Downloads = &client.Downloads{Task: taskOf(body.Image, img), Live: mount.Downloads.Live}
	if !mount.ReadOnly {
		disk, err := sandbox.Bytes(cmp.Or(s.Disk, DefaultDisk), "Gi")
		if err != nil {
			return nil, "", err
		}
		part = fmt.Sprintf("%.*s.part-%s", maxPartPrefix, mount.Name, randomID()[:12])
		mount.Name, mount.SizeBytes = part, min(s.recordingBytes, max(disk, sandbox.MinVolumeBytes))
	}
	return []client.NamedVolumeMount{mount}, part, nil
}

// saveDownloads merges what a container has recorded, unless Paddock has failed it. Its sandbox must be gone.
func (t *trial) saveDownloads() {
	s, ctx := t.c.s, context.WithoutCancel(t.c.s.ctx)
	t.mu.Lock()
	sound := !t.spoiled && t.c.failed() == nil
	t.mu.Unlock()
	if t.part != "" && sound {
		req := client.VolumeMergeRequest{From: t.part, Into: s.Recording.Name, Task: t.task, Wait: client.Seconds(max(patience, s.Wait))}
		if _, err := retry(ctx, patience, func() (struct{}, error) { return struct{}{}, s.API.MergeVolume(ctx, req) }); err != nil {
			s.recordFailure(t.c.name, fmt.Errorf("its downloads are not in the recording yet; add them with `paddock volume merge %s %s %s`, and then delete %[1]s: %[4]w",
				req.From, req.Into, req.Task, err))
			return
		}
	}
	s.deletePart(t.part)
}

// deletePart does nothing if the name is empty.
func (s *Server) deletePart(name string) {
	if name == "" {
		return
	}
	ctx := context.WithoutCancel(s.ctx)
	_, err := retry(ctx, revokeTimeout, func() (struct{}, error) { return struct{}{}, s.API.DeleteVolume(ctx, name) }, fault.VolumeInUse)
	if err != nil && !errors.Is(err, fault.VolumeNotFound) {
		s.Warn("a temporary volume may remain, so run `paddock volume delete " + name + "`: " + err.Error())
	}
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
