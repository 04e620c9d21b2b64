package templatecenter_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/test/testkit"
)

// Absence from an empty mount point proves nothing, even if the volume is back a moment later.
func TestMountAfterALookupConfirmsNoLoss(t *testing.T) {
	const failpoint = "templatecenter.missing"
	r := newRig(t, open(t, sqlite(t)), nil)
	built := r.mustBuild(r.image("app", "1"))
	dir, aside := r.deps.Config.ArtifactStore.Dir, t.TempDir()
	must(t, errors.Join(os.Rename(dir, filepath.Join(aside, "volume")), os.MkdirAll(dir, 0o700)))
	proceed := fail.Arm(failpoint, "hang")
	defer proceed()
	result := make(chan error, 1)
	go func() { result <- r.stat(built.ArtifactID) }()
	testkit.Eventually(t, "the lookup finds nothing", func() bool { return fail.Visits(failpoint) > 0 })
	must(t, errors.Join(os.Rename(dir, filepath.Join(aside, "empty")), os.Rename(filepath.Join(aside, "volume"), dir)))
	proceed()
	wantFault(t, <-result, fault.StoreUnavailable)
	must(t, r.stat(built.ArtifactID))
}
