package oci_test

import (
	"testing"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/oci"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime/runtimetest"
)

func TestConformance(t *testing.T) {
	runtimetest.Run(t, runtimetest.NewHarness(t, "10.228.0.0/24", func(dir string) (runtime.Driver, error) {
		return oci.Open("runc", dir)
	}))
}
