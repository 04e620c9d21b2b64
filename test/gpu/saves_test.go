package gpu_test

import (
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/test/fakegpu"
	"github.com/paddock-dev/paddock/test/gpurig"
)

func TestSavesOfMemoryAreRefusedWhileTheDeviceIsOpen(t *testing.T) {
	r := start(t)
	id := r.Create(r.allCards())
	release := r.hold(id)
	for _, verb := range []string{"pause", "snapshot", "clone"} {
		r.refused(fault.GPUInUse, "has its GPU open", "sandbox", verb, id)
	}
	files, err := r.Master.CreateSnapshot(t.Context(), client.SnapshotRequest{SandboxID: id, Memory: new(false)})
	r.Check(err)
	release()

	r.Run(id, "sleep 3600 >/dev/null 2>&1 & echo $! >sleeper")
	whole, err := r.Master.CreateSnapshot(t.Context(), client.SnapshotRequest{SandboxID: id})
	r.Check(err)
	r.Must("sandbox", "pause", id)
	r.Must("sandbox", "resume", id)
	r.mustCompute(id)

	r.hold(id) // A rollback ends the process, as it does all others.
	r.Must("sandbox", "rollback", id, whole.SnapshotID)
	r.Run(id, "kill -0 $(cat sleeper)")
	r.mustCompute(id)

	r.refused(fault.InvalidInput, "GPUs", "sandbox", "create", whole.SnapshotID, "--gpu=0")
	r.Delete(id)
	for _, snapshot := range []string{whole.SnapshotID, files.SnapshotID} {
		copied := strings.TrimSpace(r.Must("sandbox", "create", snapshot))
		r.mustCompute(copied)
		r.Delete(copied)
		r.Check(r.Master.DeleteSnapshot(t.Context(), snapshot))
	}
}

func TestRestartsOfTheCubelet(t *testing.T) {
	r := start(t)
	restart := func(onStop string) {
		r.Stop("up")
		r.WaitStarted(r.Launch("up", "PADDOCK_ON_STOP="+onStop))
		r.WaitReady()
	}
	restart("keep")
	all := r.allCards()
	id := r.Create(all)
	release := r.hold(id)
	restart("pause")
	r.refused(fault.NoCapacity, "GPUs", "sandbox", "create", gpurig.Template, all)
	release()

	r.hold(id)
	restart("kill")
	r.Eventually("the pause of the shutdown", func() bool { return r.Info(id).Status == client.SandboxPaused })
	if r.Info(id).Memory {
		t.Error("the shutdown has saved the memory of a sandbox that held its device")
	}
	r.Must("sandbox", "resume", id)
	r.Run(id, "test -e holding")
	r.mustCompute(id)
}

func TestADeleteFreesTheCardOfARunningProgram(t *testing.T) {
	r := start(t)
	for _, driver := range drivers {
		id := r.Create(r.allCards(), "--driver", driver)
		r.hold(id)
		r.Delete(id)
		if realImage != "" {
			if users := r.Native("nvidia-smi --query-compute-apps=pid --format=csv,noheader"); users != "" {
				t.Errorf("under %s, processes still have the card after the delete: %s", driver, users)
			}
		}
		next := r.Create(r.allCards(), "--driver", driver)
		r.mustCompute(next)
		r.Delete(next)
	}
}

func TestMemoryNeedsTheSameModel(t *testing.T) {
	r := startFake(t, fakegpu.Card{Model: model})
	id := r.Create("--gpu=1")
	r.Run(id, "touch kept")
	r.Must("sandbox", "pause", id)
	r.Stop("up")
	r.WaitStarted(r.Launch("up", "PADDOCK_GPU_SPEC="+fakegpu.Install(t, fakegpu.Driver, true, fakegpu.Card{Model: "NVIDIA L4"})))
	r.WaitReady()
	r.refused(fault.ResumeFailed, "the memory was saved with "+model, "sandbox", "resume", id)
	r.Must("sandbox", "resume", "--files-only", id)
	r.Run(id, "test -e kept")
	r.mustCompute(id)
}
