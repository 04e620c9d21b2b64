package sandbox

import (
	"encoding/json"
	"slices"
	"time"
)

// Options are the parts of a sandbox's create request that later decisions depend on. Only the request is stored, so the JSON names are those of the API.
type Options struct {
	IdlePauseMS     int64         `json:"idle_pause_ms"`    // 0: the sandbox has no idle pause
	PausedRetention int64         `json:"paused_retention"` // in seconds; 0: a pause by its timeout lasts forever
	Namespace       string        `json:"namespace"`        // the queue in which its create took turns
	Origin          SnapshotID    `json:"snapshot_id"`      // the snapshot that it was created from, even after a rollback to another
	Throwaway       bool          `json:"throwaway"`
	Volumes         []VolumeMount `json:"named_volumes"`
	E2B             *E2BOptions   `json:"e2b"` // nil unless it was created through E2B's API
}

// VolumeMount is a volume that a sandbox mounts.
type VolumeMount struct {
	Name     string `json:"name"`
	Path     string `json:"path"`
	ReadOnly bool   `json:"read_only"`
	Version  string `json:"version"` // of a read-only mount

	Downloads *Downloads `json:"downloads"` // nil unless the volume is a recording, which has no Path
}

// Downloads says how a sandbox records or replays its downloads.
type Downloads struct {
	Task string   `json:"task"`
	Live []string `json:"live"`

	InternetByDefault bool `json:"internet_by_default"`
}

// HasRecording reports whether the sandbox records or replays its downloads.
func (o Options) HasRecording() bool {
	return slices.ContainsFunc(o.Volumes, func(m VolumeMount) bool { return m.Downloads != nil })
}

// E2BOptions change the timeout of a sandbox that was created through E2B's API.
type E2BOptions struct {
	CubeSandbox    bool `json:"cube_sandbox"`     // Its timeout is an idle timeout, and not a deadline.
	PauseFilesOnly bool `json:"pause_files_only"` // A pause by its timeout saves no memory.
}

// ReadOptions decodes a stored request. One that cannot be read has no options, so that it does not hide its sandbox.
func ReadOptions(request []byte) (o Options) {
	if json.Unmarshal(request, &o) != nil {
		return Options{}
	}
	o.IdlePauseMS = max(o.IdlePauseMS, 0) // A request says -1 to inherit none from its snapshot.
	return o
}

// SetRequest sets the sandbox's stored request, and the options that it contains.
func (s *Sandbox) SetRequest(request []byte) {
	s.Request = request
	s.Options = ReadOptions(request)
}

// HasDeadline reports whether the sandbox's timeout is a deadline, which its use does not postpone.
func (o Options) HasDeadline() bool { return o.E2B != nil && !o.E2B.CubeSandbox }

// Retention returns how long the sandbox is kept once its timeout has paused it, or 0 for no limit.
func (o Options) Retention() time.Duration { return time.Duration(o.PausedRetention) * time.Second }

// PausesFilesOnly reports whether a pause by the sandbox's timeout saves no memory.
func (o Options) PausesFilesOnly() bool { return o.E2B != nil && o.E2B.PauseFilesOnly }
