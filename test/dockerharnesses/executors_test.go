package dockerharnesses_test

import (
	"testing"

	"github.com/paddock-dev/paddock/test/dockerharnesses/testbed"
)

// TestAutoGen uses an executor that passes all code and files through a mounted directory.
func TestAutoGen(t *testing.T) {
	registry := newRegistry(t)
	withDefaults{
		images:  []testbed.StandIn{testbed.Python(t, "python:3-slim")},
		prepare: script("autogen", "with_autogen.py"),
		results: saved(`{
			"right":                [0, "saved\n"],
			"the product outside":  "42\n",
			"wrong":                [1, "no such number\n"],
			"changes from outside": [0, "8 9"],
			"changes from inside":  [0, ""],
			"the files outside":    ["plots", "plots/numbers"],
			"after a restart":      [0, "kept\n8 9"]
		}`),
	}.compare(t, registry)
}

// TestSmolagents uses an executor that builds its own Dockerfile, and talks to Jupyter through a published port.
func TestSmolagents(t *testing.T) {
	registry := newRegistry(t)
	withDefaults{
		images:  []testbed.StandIn{testbed.PythonWithWheels(t, "python:3.12-bullseye")},
		prepare: script("smolagents", "with_smolagents.py"),
		results: saved(`{"printed": "Execution logs:\n13\nLast output from code snippet:\nNone", "saw the error": true, "answer": 42}`),
	}.compare(t, registry)
}
