package statestore

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/durable"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
)

// evictionsFile, in the cubelet's directory, has a line for each runtime that evicted memory has needed. Only the
// master knows which of those sandboxes still exist.
const evictionsFile = "evictions"

// noRuntime is the line of evicted state without memory.
const noRuntime = "-"

var evictionsMu sync.Mutex

// Evictions reports whether a host has ever had a sandbox evicted, and returns the savedstate.State.Runtime of those
// with memory.
func Evictions(cubeletDir string) (runtimes []string, found bool, _ error) {
	text, err := os.ReadFile(filepath.Join(cubeletDir, evictionsFile))
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSuffix(line, "\n"); line != noRuntime {
			runtimes = append(runtimes, line)
		}
	}
	return runtimes, err == nil, ignore.NotExist(err)
}

// RecordEviction adds the state of an evicted sandbox to what Evictions returns.
func RecordEviction(cubeletDir string, saved savedstate.State) error {
	evictionsMu.Lock()
	defer evictionsMu.Unlock()
	known, found, err := Evictions(cubeletDir)
	if err != nil || found && (!saved.WithMemory || slices.Contains(known, saved.Runtime)) {
		return err
	}
	lines := append(known, noRuntime)
	if saved.WithMemory {
		lines = append(lines, saved.Runtime)
	}
	return durable.Replace(filepath.Join(cubeletDir, evictionsFile), []byte(strings.Join(lines, "\n")+"\n"))
}
