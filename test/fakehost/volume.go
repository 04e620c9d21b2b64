package fakehost

import (
	"context"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// Volume is a volume of a host. A transfer carries its exported fields.
type Volume struct {
	Size, Version int64
	Files         files

	generation int64
}

func (h *Host) holder(volumeID string) *Sandbox {
	for _, s := range h.Sandboxes {
		if slices.Contains(s.GetVolumeIds(), volumeID) {
			return s
		}
	}
	return nil
}

func (h *Host) checkFree(volumeID string) error {
	if s := h.holder(volumeID); s != nil {
		return fault.New(fault.VolumeInUse, "sandbox %s holds volume %s", s.GetSandboxId(), volumeID)
	}
	return nil
}

func (h *Host) checkVolume(id string, minVersion int64) error {
	if v := h.Volumes[id]; v == nil || v.Version < minVersion {
		return fault.New(fault.VolumeLost, "host %s does not have volume %s", h.o.ID, id)
	}
	return h.checkFree(id)
}

func (h *Host) checkVersions(s *Sandbox) error {
	for _, m := range s.Spec.GetReadOnlyVolumes() {
		if h.versions[m.GetVersion()] == nil {
			return fault.New(fault.VolumeNotFound, "host %s lacks version %s of volume %s", h.o.ID, m.GetVersion(), m.GetVolumeId())
		}
	}
	return nil
}

func (h *Host) attachVolumes(s *Sandbox) error {
	if h.Volumes == nil { // An older cubelet ignores them.
		return nil
	}
	if err := h.checkVersions(s); err != nil {
		return err
	}
	for _, m := range s.Spec.GetVolumes() {
		id := m.GetVolumeId()
		if h.Volumes[id] == nil && m.GetCreate() && !h.deleted[id] {
			h.Volumes[id] = &Volume{Size: m.GetSizeBytes(), Files: files{}}
		}
		if err := h.checkVolume(id, m.GetMinVersion()); err != nil {
			return err
		}
		s.VolumeIds = append(s.VolumeIds, id)
	}
	return nil
}

// resolve returns the file system that has a path of a sandbox, and the path in it.
func (h *Host) resolve(s *Sandbox, path string) (files, string) {
	for _, m := range s.Spec.GetVolumes() {
		if rest, ok := strings.CutPrefix(path, m.GetTarget()+"/"); ok && m.GetTarget() != "" {
			return h.Volumes[m.GetVolumeId()].Files, rest
		}
	}
	for _, m := range s.Spec.GetReadOnlyVolumes() {
		if rest, ok := strings.CutPrefix(path, m.GetTarget()+"/"); ok && m.GetTarget() != "" {
			return h.versions[m.GetVersion()], rest
		}
	}
	return s.Files, path
}

// DeleteVolume removes a volume that no sandbox holds.
func (h *Host) DeleteVolume(_ context.Context, r *hostpb.DeleteVolumeRequest) (*hostpb.DeleteVolumeResponse, error) {
	if err := h.checkFree(r.GetVolumeId()); err != nil {
		return nil, err
	}
	delete(h.Volumes, r.GetVolumeId())
	h.deleted[r.GetVolumeId()] = true
	return &hostpb.DeleteVolumeResponse{Truth: h.truth()}, nil
}
