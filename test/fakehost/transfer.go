package fakehost

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strconv"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/statefiles"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/room"
	"github.com/paddock-dev/paddock/internal/sandboxes/statelink"
)

// TransferState uploads or installs saved state, in which each object is a JSON file.
func (h *Host) TransferState(stream hostpb.HostService_TransferStateServer) error {
	dir, err := os.MkdirTemp(h.o.Dir, "transfer")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	link, ctx := statelink.New(stream.Context(), stream)
	first, err := link.Next()
	if r := first.GetExport(); r != nil {
		set := &statefiles.Set{Export: r, Store: http.DefaultClient, Scratch: dir, State: &hostpb.SavedState{Kind: r.GetKind(), Id: r.GetId(), SavedAt: timestamppb.Now()}}
		defer set.Close()
		if err = h.locked(func() error { return h.export(set, r) }); err == nil {
			err = set.Send(ctx, link)
		}
	} else if err == nil {
		err = h.receive(ctx, link, first.GetInstall(), dir)
	}
	return serve.GRPCError(link.Close(err))
}

func addFile(set *statefiles.Set, as *hostpb.StateFile, object any) error {
	path := filepath.Join(set.Scratch, as.GetPath()+as.GetVolumeId())
	data, err := json.Marshal(object)
	return cmp.Or(err, os.WriteFile(path, data, 0o600), set.Add(as, path))
}

func (h *Host) addVolumes(set *statefiles.Set, ids ...string) (err error) {
	for _, id := range ids {
		err = cmp.Or(err, addFile(set, &hostpb.StateFile{VolumeId: id, VolumeVersion: h.Volumes[id].Version}, h.Volumes[id]))
	}
	return err
}

func (h *Host) export(set *statefiles.Set, r *hostpb.StateExport) error {
	id, state := r.GetId(), set.State
	add := func(object any, template, artifact string, memory bool) error {
		state.TemplateId, state.ArtifactId, state.ArtifactSha256 = template, artifact, h.checksums[artifact]
		if state.Driver, state.Arch, state.WithMemory = host.DriverRunsc, runtime.GOARCH, memory; memory {
			state.Runtime = runtimeVersion
		}
		return addFile(set, &hostpb.StateFile{Path: "state"}, object)
	}
	switch r.GetKind() {
	case hostpb.StateKind_STATE_KIND_VOLUME:
		if err := h.checkVolume(id, r.GetMinVersion()); err != nil {
			return err
		}
		return h.addVolumes(set, id)
	case hostpb.StateKind_STATE_KIND_SNAPSHOT:
		n, err := h.intactSnapshot(id)
		if err != nil {
			return err
		}
		state.HostMounts = n.HostMounts
		return add(n, n.GetTemplateId(), n.GetArtifactId(), n.GetWithMemory())
	}
	s, err := h.find(id)
	switch {
	case err != nil:
		return err
	case s.GetGeneration() != r.GetGeneration():
		return errStale(id)
	case !s.paused():
		return fault.New(fault.StateConflict, "sandbox %s is running", id)
	case s.damaged:
		return errDamaged(id)
	}
	state.Generation, state.NetworkRevision, state.HostMounts = s.GetGeneration(), s.GetNetworkRevision(), len(s.Spec.GetMounts()) > 0
	return cmp.Or(add(s, s.GetTemplateId(), s.GetArtifactId(), s.GetWithMemory()), h.addVolumes(set, s.GetVolumeIds()...))
}

// incoming is the content of an install.
type incoming struct {
	sandbox  *Sandbox
	snapshot *Snapshot
	volumes  map[string]*Volume
}

func (h *Host) receive(ctx context.Context, link *statelink.Link, r *hostpb.StateInstall, dir string) error {
	state, err := link.Accept()
	if err != nil {
		return err
	}
	paths := map[*hostpb.StateFile]string{}
	for i, f := range state.GetFiles() {
		paths[f] = filepath.Join(dir, strconv.Itoa(i))
	}
	receiver := statefiles.Receiver{Link: link, State: state, Paths: paths, Store: http.DefaultClient}
	if err := receiver.Receive(ctx); err != nil {
		return err
	}
	in := incoming{volumes: map[string]*Volume{}}
	for f, path := range paths {
		var object any = &in.sandbox
		if id := f.GetVolumeId(); id != "" {
			in.volumes[id] = &Volume{generation: r.GetVolumeGenerations()[id]}
			object = in.volumes[id]
		} else if state.GetKind() == hostpb.StateKind_STATE_KIND_SNAPSHOT {
			object = &in.snapshot
		}
		data, err := os.ReadFile(path)
		if err := cmp.Or(err, json.Unmarshal(data, object)); err != nil {
			return err
		}
	}
	return h.locked(func() error {
		err := h.awaitEvictions(ctx, func() error { return h.install(state, in, r) })
		if err == nil {
			link.Done(h.truth())
		}
		return err
	})
}

func (h *Host) install(state statelink.State, in incoming, r *hostpb.StateInstall) error {
	id := state.GetId()
	switch {
	case h.deleted[id]:
		return fault.New(fault.StateConflict, "%s was deleted from host %s", id, h.o.ID)
	case r.GetRepair() && !r.GetReadOnly():
		return h.repair(id, in)
	case r.GetReadOnly():
		h.versions[r.GetName()] = in.volumes[id].Files
		return nil
	case state.GetArtifactId() != "" && !h.Artifacts[state.GetArtifactId()]:
		return fault.New(fault.ArtifactNotFound, "artifact %s", state.GetArtifactId())
	case h.Snapshots[id] != nil:
		return nil
	}
	if err := h.claim(h.claimOf(in, r.GetWakeBytes()), nil); err != nil {
		return err
	}
	if in.snapshot != nil {
		h.Snapshots[id] = in.snapshot
		return nil
	}
	for volumeID, v := range in.volumes {
		old := h.Volumes[volumeID]
		same := old != nil && old.generation == v.generation
		switch holder := h.holder(volumeID); {
		case old != nil && old.generation > v.generation:
			return errStale(volumeID)
		case holder != nil && holder != h.Sandboxes[id] && (!same || in.sandbox != nil):
			return h.checkFree(volumeID)
		case same:
			in.volumes[volumeID] = old // it may have newer writes
		}
	}
	if s := in.sandbox; s != nil {
		if err := h.checkVersions(s); err != nil {
			return err
		}
		if err := h.dropSandbox(id, r.GetGeneration()); err != nil {
			return err
		}
		s.Generation, s.WithMemory = r.GetGeneration(), s.GetWithMemory() && !r.GetFilesOnly()
		s.Files = s.Files.saved(s.GetWithMemory())
		h.add(s)
	}
	for volumeID, v := range in.volumes {
		h.Volumes[volumeID] = v
	}
	return nil
}

// claimOf returns the disk space of an install.
func (h *Host) claimOf(in incoming, wakeBytes int64) room.Claim {
	c := room.Claim{Kind: room.Install}
	if in.sandbox != nil {
		c = room.ArrivingSandbox(in.sandbox.GetKeptBytes(), wakeBytes)
	} else if in.snapshot != nil {
		c.Bytes = in.snapshot.GetSizeBytes()
	}
	for id, v := range in.volumes {
		if h.Volumes[id] == nil {
			c.Bytes += v.Size
		}
	}
	return c
}

func (h *Host) dropSandbox(id string, generation int64) error {
	if s := h.Sandboxes[id]; s != nil && s.GetGeneration() > generation {
		return errStale(id)
	}
	h.remove(id)
	return nil
}

// DropState removes a sandbox or volume that has moved.
func (h *Host) DropState(_ context.Context, r *hostpb.DropStateRequest) (*hostpb.DropStateResponse, error) {
	id := r.GetId()
	if v := h.Volumes[id]; v != nil && v.generation > r.GetGeneration() {
		return nil, errStale(id)
	}
	if err := cmp.Or(h.checkFree(id), h.dropSandbox(id, r.GetGeneration())); err != nil {
		return nil, err
	}
	delete(h.Volumes, id)
	return &hostpb.DropStateResponse{Truth: h.truth()}, nil
}
