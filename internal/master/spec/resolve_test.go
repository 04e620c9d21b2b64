package spec

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/paddock-dev/paddock/test/fields"
)

func TestEveryFieldIsClassifiedForTheHost(t *testing.T) {
	t.Parallel()
	const sent, masterOnly = true, false
	fields.Each[Resolved](t, map[string]bool{
		"Resources.MilliCPU": sent, "Resources.MemBytes": sent, "Resources.DiskBytes": sent, "Resources.Slots": sent,
		"Driver": sent, "Hostname": sent, "ShmBytes": sent, "OpenFiles": sent, "Privileges": sent, "Mounts": sent,
		"Command": sent, "Envs": sent, "WorkingDir": sent, "User": sent, "PreferredUser": sent, "Probe": sent,
		"Egress": sent, "Ports": sent, "Resolver": sent, "Labels": sent, "CheckpointTerms": sent, "PreloadKey": sent,
		"Downloads": sent, "Resources.GPUs": sent, "GPUTypes": masterOnly, "Network": masterOnly, "Annotations": masterOnly,
		"MergedSecurity": masterOnly,
	}, func(t *testing.T, path string, want bool) {
		var a, b Resolved
		fields.Set(&a, path, 1)
		fields.Set(&b, path, 2)
		if got := !proto.Equal(a.HostRequest(), b.HostRequest()); got != want {
			t.Errorf("changes the host's request: %t, want %t", got, want)
		}
	})
}
