package cubelet

import (
	"bytes"
	"cmp"
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/hostpolicy"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/statestore"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// parse validates state that another host has written, and applies this host's rules to it.
func (in *install) parse() (err error) {
	var volumes []string
	in.withMemory = in.state.GetWithMemory()
	switch in.state.GetKind() {
	case hostpb.StateKind_STATE_KIND_SANDBOX, hostpb.StateKind_STATE_KIND_AUTOSAVE:
		err = in.parseSandbox()
		volumes = in.ids[1:]
	case hostpb.StateKind_STATE_KIND_SNAPSHOT:
		err = in.parseSnapshot()
	case hostpb.StateKind_STATE_KIND_VOLUME:
		volumes = in.ids
	default:
		err = fault.New(fault.Unsupported, "host %s cannot install state of kind %d", in.c.cfg.Cubelet.NodeID, in.state.GetKind())
	}
	if err != nil {
		return err
	}
	if in.request.GetRepair() {
		in.ids = in.ids[:1] // it leaves the volumes alone
	}
	return cmp.Or(in.parseFiles(volumes), in.checkNeeds())
}

func (in *install) errInvalid(what string) error {
	return fault.New(fault.InvalidInput, "install of %.128q: %s", in.state.GetId(), what)
}

// decodeRecord rejects unknown fields, which could be restrictions that this version would not enforce.
func (in *install) decodeRecord(into any) error {
	d := json.NewDecoder(bytes.NewReader(in.state.GetRecord()))
	d.DisallowUnknownFields()
	if err := d.Decode(into); err != nil {
		return &fault.Error{
			Code: fault.Unsupported, Message: "host " + in.c.cfg.Cubelet.NodeID + " cannot read the record of the saved state", Cause: err,
			Remedy: "upgrade it to the version of the host that saved the state",
		}
	}
	return nil
}

func (in *install) parseSandbox() error {
	var e journal.Entry
	if err := cmp.Or(sandbox.CheckID(in.state.GetId()), in.decodeRecord(&e)); err != nil {
		return err
	}
	if e.Saved == nil || in.request.GetName() == "" {
		return in.errInvalid("it has no name or no saved state")
	}
	e = e.Portable()
	e.Generation = in.request.GetGeneration()
	e.Installed = in.request.GetName()
	if in.request.GetFilesOnly() {
		in.withMemory = false
		e.Saved.WithMemory = false
		e.Saved.Runtime = ""
		e.Saved.Guest = ""
		e.Saved.GPU = ""
	}
	for _, m := range e.Volumes {
		in.ids = append(in.ids, m.ID)
	}
	in.sandbox = &e
	in.versions = e.ReadOnlyVolumes
	if err := hostpolicy.CheckReadOnlyVolumes(e.ReadOnlyVolumes, e.HostMounts, e.Volumes); err != nil {
		return err
	}
	return cmp.Or(in.checkSpec(e.Spec), in.c.checkDriver(e), hostpolicy.CheckDownloads(e.Downloads, e.Volumes, e.ReadOnlyVolumes),
		hostpolicy.Recheck(in.c.cfg.Cubelet, e.Driver, e.Privileges, e.HostMounts, e.Volumes))
}

// parseSnapshot leaves the host's rules to the creates that use the snapshot.
func (in *install) parseSnapshot() error {
	if !statestore.IsSnapshotID(in.state.GetId()) {
		return in.errInvalid("not the ID of a snapshot")
	}
	in.snapshot = &statestore.Snapshot{}
	if err := in.decodeRecord(in.snapshot); err != nil {
		return err
	}
	return in.checkSpec(in.snapshot.Spec())
}

func (in *install) checkSpec(spec journal.Spec) error {
	if spec.ID != in.state.GetId() || spec.ArtifactID != in.artifact {
		return in.errInvalid("the record describes other state")
	}
	return template.CheckID(spec.ArtifactID)
}

// parseFiles chooses a draft for each needed file. The state must have exactly these volumes.
func (in *install) parseFiles(volumes []string) error {
	var found []string
	for _, f := range in.state.GetFiles() {
		switch id, path := f.GetVolumeId(), f.GetPath(); {
		case len(f.GetArea()) > 0 != isAreaPath(path), id != "" && path != "":
			return in.errInvalid("it has an unknown file")
		case id != "" && in.request.GetRepair():
			found = append(found, id)
		case id != "" && in.request.GetVolumeGenerations()[id] < 1:
			return in.errInvalid("the request has no generation for volume " + id)
		case id != "":
			found = append(found, id)
			in.paths[f] = in.c.volumes.DraftPath()
		case in.sandbox != nil && slices.Contains(logFiles, path):
			in.paths[f] = filepath.Join(in.draft, in.sandbox.ID, path)
		case !savedstate.IsData(path):
			return in.errInvalid("it has an unknown file")
		case in.withMemory || !strings.HasPrefix(path, savedstate.MemoryDir+"/"):
			in.paths[f] = filepath.Join(in.stateDraft(), path)
		}
	}
	if !slices.Equal(found, volumes) || len(in.paths) == 0 {
		return in.errInvalid("its files do not match its record")
	}
	return nil
}

func isAreaPath(path string) bool {
	return path == savedstate.MemoryDir+"/"+savedstate.PagesFile || path == savedstate.FilesDir+"/"+savedstate.PagesFile
}

func (in *install) checkNeeds() error {
	here, needs, node := in.c.restorable(), in.state.Needs(), in.c.cfg.Cubelet.NodeID
	if why := here.Lacks(needs.FilesOnly()); why != "" {
		return fault.New(fault.Unsupported, "host %s cannot restore %s: %s", node, in.state.GetId(), why)
	}
	if why := here.Lacks(needs); why != "" && in.withMemory {
		return fault.New(fault.MemoryIncompatible, "host %s cannot restore the memory of %s: %s", node, in.state.GetId(), why)
	}
	return nil
}
