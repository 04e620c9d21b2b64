package cubelet

import (
	"context"
	"path/filepath"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/egressproxy"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/volume"
)

// recordingOf returns where the host has mounted the recording of a running sandbox, if it has one. That volume has
// no target. Whatever the driver, the host mounts it for the egress proxy, and the sandbox never sees it.
func (env *environment) recordingOf(e journal.Entry) egressproxy.Recording {
	for _, m := range e.Volumes {
		if m.Target == "" {
			return egressproxy.Recording{Dir: filepath.Join(env.roots.VolumePath(e.RuntimeID(), m.ID), volume.DataDir), Recorder: e.ID}
		}
	}
	for _, m := range e.ReadOnlyVolumes {
		if m.Target == "" {
			return egressproxy.Recording{Dir: env.roots.VolumePath(e.RuntimeID(), m.ID), Version: m.File()}
		}
	}
	return egressproxy.Recording{}
}

// shareRecording gives the egress proxy the recording that attachVolumes has mounted.
func (s *Runner) shareRecording(ctx context.Context) error {
	if s.spec.Downloads == nil {
		return nil
	}
	if err := s.env.attach(ctx, s.entry()); err != nil {
		return fault.Wrap(fault.RuntimeFailed, err, "the recording of sandbox %s", s.id)
	}
	return nil
}
