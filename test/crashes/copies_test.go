package crashes_test

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/chunks"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

func startCopying(t *testing.T, driver string) rig {
	return start(t, cluster.Options{Env: service.DriverEnv(driver, "PADDOCK_DURABLE_STATE=on", "PADDOCK_AUTOSAVE_INTERVAL=1s")})
}

// copiedAt returns the time of the sandbox's durable copy, or zero.
func (s sandbox) copiedAt() (at time.Time) {
	if d := s.info().Durable; d != nil {
		at, _ = time.Parse(time.RFC3339, d.AsOf)
	}
	return at
}

// change runs a script, and waits for a later copy.
func (s sandbox) change(script string) {
	s.t.Helper()
	s.shell(script)
	changed := time.Now()
	s.shell("sync")
	s.Eventually("a copy after "+script, func() bool { return s.copiedAt().After(changed) })
}

// awaitRest returns once busy has been copied three times in a row, and s has not.
func (s sandbox) awaitRest(busy sandbox) {
	s.t.Helper()
	s.Eventually("the end of the copies of an unchanged sandbox", func() bool {
		before := s.copiedAt()
		for range 3 {
			busy.change("echo more >>file")
		}
		return s.copiedAt().Equal(before)
	})
}

func checkCopies(r rig) {
	r.Must("volume", "create", "data", "--size", "16Mi")
	s, busy, throwaway := r.create("--volume", "data:/data"), r.create("--driver", "runsc"), r.create("--driver", "runsc", "--throwaway")
	s.change("echo work >file")
	s.awaitRest(busy)
	s.change("echo work >/data/file")
	s.awaitRest(busy)
	if !throwaway.copiedAt().IsZero() {
		r.t.Error("a throwaway sandbox was copied")
	}
	r.Eventually("the removal of replaced autosaves", func() bool {
		manifests, _ := filepath.Glob(filepath.Join(r.DataDir, "saved-state", "*"+chunks.ManifestSuffix))
		return len(manifests) >= 3 && len(manifests) <= 6 // The hour may have changed.
	})
}

func TestOnlyChangedSandboxesAreCopied(t *testing.T) {
	tier.Slice(t)
	for _, driver := range drivers {
		t.Run(driver, func(t *testing.T) { checkCopies(startCopying(t, driver)) })
	}
}

func TestOnlyChangedMicroVMsAreCopied(t *testing.T) {
	tier.Long(t)
	checkCopies(startCopying(t, "microvm"))
}
