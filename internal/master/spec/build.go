package spec

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// Labels of a build sandbox.
const (
	LabelBuildJob     = "paddock.build-job"     // names its job
	LabelBuildRunning = "paddock.build-running" // "true", until the sandbox is kept for debugging
)

const (
	defaultBuildCPU    = "2"
	defaultBuildMemory = "2Gi"
	defaultBuildDisk   = "8Gi"
	minBuildDisk       = 16 << 20
	maxBuildDisk       = 1 << 40

	maxSecretBytes  = 64 << 10
	maxSecretsBytes = 256 << 10
	maxStartCommand = 64 << 10
	maxReadyCommand = 2 << 10
	maxDebugTime    = 24 * time.Hour
)

// CheckBuildSpec validates a build, apart from its instructions, and normalizes its network policy.
func CheckBuildSpec(b *client.BuildSpec, secrets map[string][]byte) (err error) {
	total := 0
	for name, value := range secrets {
		total += len(name) + len(value)
		if len(value) > maxSecretBytes || total > maxSecretsBytes {
			return fault.New(fault.InvalidInput, "secret %.64q: a secret may have %d bytes, and all together %d",
				name, maxSecretBytes, maxSecretsBytes)
		}
	}
	switch {
	case b.DebugSeconds < 0 || b.DebugSeconds > int64(maxDebugTime.Seconds()):
		return fault.New(fault.InvalidInput, "build.debug_seconds %d: must be 0 to %.0f", b.DebugSeconds, maxDebugTime.Seconds())
	case len(b.StartCommand) > maxStartCommand || len(b.ReadyCommand) > maxReadyCommand ||
		strings.ContainsRune(b.StartCommand+b.ReadyCommand, 0):
		return fault.New(fault.InvalidInput, "the start command may have %d bytes and the ready command %d, without NUL bytes",
			maxStartCommand, maxReadyCommand)
	}
	if _, err := Resources(nil, BuildResources(b), 0); err != nil {
		return fmt.Errorf("build.cpu or build.memory: %w", err)
	}
	if _, err := BuildDisk(b); err != nil {
		return err
	}
	if b.Network, err = netpolicy.Normalize(b.Network); err != nil {
		return fmt.Errorf("build.network: %w", err)
	}
	return checkNoInjections(b.Network)
}

// BuildResources returns the size of a build's sandboxes.
func BuildResources(b *client.BuildSpec) *client.ResourceSpec {
	return &client.ResourceSpec{CPU: cmp.Or(b.CPU, defaultBuildCPU), Mem: cmp.Or(b.Memory, defaultBuildMemory)}
}

// BuildDisk returns how much a stage may write in addition to the files that it starts with.
func BuildDisk(b *client.BuildSpec) (int64, error) {
	n, err := sandbox.Bytes(cmp.Or(b.Disk, defaultBuildDisk), "Gi")
	if err != nil || n < minBuildDisk || n > maxBuildDisk {
		return 0, fault.New(fault.InvalidInput, "build.disk %.64q: must be a size from 16Mi to 1Ti", b.Disk)
	}
	return n, nil
}
