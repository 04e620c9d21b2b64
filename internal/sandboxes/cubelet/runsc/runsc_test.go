package runsc_test

import (
	"testing"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runsc"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime/runtimetest"
)

func TestConformance(t *testing.T) {
	binary := runtimetest.Runsc(t)
	runtimetest.Run(t, runtimetest.NewHarness(t, "10.229.0.0/24", func(dir string) (runtime.Driver, error) {
		return runsc.Open(binary, dir)
	}))
}
