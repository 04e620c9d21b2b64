package cubelet

import (
	"testing"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/prepared"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/statestore"
	"github.com/paddock-dev/paddock/test/fields"
)

// reuse says how a field of a specification affects the use of a prepared sandbox.
type reuse string

const (
	separates reuse = "separates" // each value needs its own
	excludes  reuse = "excludes"  // with a value, there is none
	applied   reuse = "applied"   // it is applied after the claim or restore, or does not reach the sandbox
)

func TestEveryFieldIsClassifiedForPoolsAndCheckpoints(t *testing.T) {
	type class struct{ pool, checkpoint reuse }
	fixed, program, late, cold := class{separates, separates}, class{applied, separates}, class{applied, applied}, class{excludes, excludes}
	d := stubDriver{can: runtime.Capabilities{WarmPools: true}}
	env := &environment{drivers: map[string]runtime.Driver{"": d, "1": d, "2": d}}
	fields.Each[journal.Spec](t, map[string]class{
		"TemplateID": fixed, "ArtifactID": fixed, "Driver": fixed, "Writable": fixed, "OpenFiles": fixed, "HostGuest": fixed,
		"Resources.MilliCPU": program, "Resources.MemBytes": program, "Resources.DiskBytes": program, "Resources.Slots": program,
		"Shm": program, "Envs": program, "Command": program, "WorkingDir": program, "User": program,
		"Probe": program, "Resolver": program, "Tenant": program, "PreloadKey": program,
		"ID": late, "Hostname": late, "Metadata": late, "CreatedAt": late, "PreferredUser": late, "Terms": late, "Secrets": late, "Record": late, "IdlePause": late, "Throwaway": late,
		"Privileges": cold, "HostMounts": cold, "Volumes": cold, "ReadOnlyVolumes": cold, "Downloads": cold, "Resources.GPUs": cold,
		"Standby":  {separates, applied},
		"Snapshot": {applied, excludes}, // a standby can restore any
	}, func(t *testing.T, path string, want class) {
		a := journal.Entry{Spec: journal.Spec{Terms: &journal.CheckpointTerms{}}}
		b := a
		fields.Set(&a, path, 1)
		fields.Set(&b, path, 2)
		if got := (class{poolReuse(env, a.Spec, b.Spec), checkpointReuse(t, env, a, b)}); got != want {
			t.Errorf("%+v, want %+v", got, want)
		}
	})
}

func poolReuse(env *environment, a, b journal.Spec) reuse {
	switch {
	case !env.warmEligible(a):
		return excludes
	case env.shapeOf(a) != env.shapeOf(b):
		return separates
	}
	return applied
}

func checkpointReuse(t *testing.T, env *environment, a, b journal.Entry) reuse {
	cache, err := prepared.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	c := statestore.NewCheckpoints(cache, env.warmEligible)
	if !c.RecordLocked(a, statestore.Start{}) && !c.WantPreloadLocked(a, nil) {
		return excludes
	}
	_, finish := c.BeginLocked(a, "token")
	if finish(savedstate.State{}, nil); c.SourceLocked(b) != c.SourceLocked(a) {
		return separates
	}
	return applied
}
