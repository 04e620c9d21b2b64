package gpu_test

import (
	"compress/gzip"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/paddock-dev/paddock/test/fakegpu"
	"github.com/paddock-dev/paddock/test/ociimage"
	"github.com/paddock-dev/paddock/test/service"
)

func TestTrialsTakeTurns(t *testing.T) {
	if os.Getenv("TEST_REAL") == "" {
		t.Skip("needs the harnesses: run make test-real")
	}
	r := startFake(t, fakegpu.Card{Model: model})
	image, config := r.Registry+"/debian:test", v1.Config{Env: []string{"PATH=/usr/sbin:/usr/bin"}}
	r.Check(ociimage.Push(t.Context(), image, ociimage.File(service.Downloaded(t, "image.sh")), gzip.NoCompression, config))
	script, err := filepath.Abs("trials.py")
	r.Check(err)
	for _, harness := range []string{"harbor", "inspect"} {
		t.Run(harness, func(t *testing.T) {
			c := exec.CommandContext(t.Context(), service.Tool("harnesses", "common", "bin", "python"), script, harness, image)
			c.Dir = t.TempDir()
			c.Env = []string{
				"HOME=" + c.Dir, "PATH=/usr/bin:/bin", "HARBOR_TELEMETRY=off", "LITELLM_LOCAL_MODEL_COST_MAP=True",
				"PADDOCK_DATA_DIR=" + r.DataDir, service.PythonSDK(t),
				"PADDOCK_EVAL_DEFAULT_CPUS=0.5", "PADDOCK_EVAL_DEFAULT_MEMORY_MB=256", "PADDOCK_EVAL_DEFAULT_STORAGE_MB=256",
			}
			if out, err := c.CombinedOutput(); err != nil {
				t.Errorf("%v\n%s", err, out)
			}
		})
	}
}
