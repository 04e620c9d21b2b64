package fakehost

import (
	"context"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

type volume struct {
	Size, Version int64
	Files         files

	generation int64
}

func (h *Host) holder(volumeID string) *sandbox {
	for _, s := range h.sandboxes {
		if slices.Contains(s.Info.GetVolumeIds(), volumeID) {
			return s
		}
	}
	return nil
}

func (h *Host) checkFree(volumeID string) error {
	if s := h.holder(volumeID); s != nil {
		return fault.New(fault.VolumeInUse, "sandbox %s holds volume %s", s.Info.GetSandboxId(), volumeID)
	}
	return nil
}

func (h *Host) checkVolume(id string, minVersion int64) error {
	if v := h.volumes[id]; v == nil || v.Version < minVersion {
		return fault.New(fault.VolumeLost, "host %s does not have volume %s", h.o.ID, id)
	}
	return h.checkFree(id)
}

func (h *Host) checkVersions(s *sandbox) error {
	for _, m := range s.Spec.GetReadOnlyVolumes() {
		if h.versions[m.GetVersion()] == nil {
			return fault.New(fault.VolumeNotFound, "host %s lacks version %s of volume %s", h.o.ID, m.GetVersion(), m.GetVolumeId())
		}
	}
	return nil
}

func (h *Host) attachVolumes(s *sandbox) error {
	if err := h.checkVersions(s); err != nil {
		return err
	}
	for _, m := range s.Spec.GetVolumes() {
		id := m.GetVolumeId()
		if h.volumes[id] == nil && m.GetCreate() && !h.deleted[id] {
			h.volumes[id] = &volume{Size: m.GetSizeBytes(), Files: files{}}
		}
		if err := h.checkVolume(id, m.GetMinVersion()); err != nil {
			return err
		}
		s.Info.VolumeIds = append(s.Info.VolumeIds, id)
	}
	return nil
}

// resolve returns the file system that has a path of a sandbox, and the path in it.
func (h *Host) resolve(s *sandbox, path string) (files, string) {
	for _, m := range s.Spec.GetVolumes() {
		if rest, ok := strings.CutPrefix(path, m.GetTarget()+"/"); ok {
			return h.volumes[m.GetVolumeId()].Files, rest
		}
	}
	for _, m := range s.Spec.GetReadOnlyVolumes() {
		if rest, ok := strings.CutPrefix(path, m.GetTarget()+"/"); ok {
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
	delete(h.volumes, r.GetVolumeId())
	h.deleted[r.GetVolumeId()] = true
	return &hostpb.DeleteVolumeResponse{Truth: h.usage()}, nil
}
