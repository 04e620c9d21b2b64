package machine

import (
	"bufio"
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"
)

// Mortal is a machine that loses its power, and runs the calling test again from the same disk at each boot.
type Mortal struct {
	files
	random *rand.Rand
}

// NewMortal prepares a machine. The caller must check Inside first. random chooses the writes that outlast a cut.
func NewMortal(t *testing.T, o Options, random *rand.Rand) Mortal {
	t.Helper()
	o.journal = true
	return Mortal{prepare(t, o), random}
}

// Boot passes each line of the console to read, until the machine ends. read calls cut to end it during the first flush after a delay.
// The test fails if the machine ends by itself.
func (m Mortal) Boot(t *testing.T, read func(line string, cut func(after time.Duration))) {
	t.Helper()
	image, err := os.OpenFile(m.disk, os.O_RDWR, 0)
	must(t, err)
	defer image.Close()
	socket := filepath.Join(filepath.Dir(m.disk), "nbd")
	l, err := new(net.ListenConfig).Listen(t.Context(), "unix", socket)
	must(t, err)
	limited, cancel := context.WithTimeout(t.Context(), m.Timeout)
	defer cancel()
	powered, cutPower := context.WithCancel(limited)
	defer cutPower()
	disk, served := &cachingDisk{image: image, cache: map[int64][]byte{}, cut: cutPower}, make(chan error, 1)
	go func() { served <- disk.serve(l) }()
	qemu := m.command(powered, t, "cache=writeback,file=nbd:unix:"+socket)
	out, err := qemu.StdoutPipe()
	qemu.Stderr = qemu.Stdout
	runtime.LockOSThread() // see combinedOutput
	defer runtime.UnlockOSThread()
	must(t, errors.Join(err, qemu.Start()))
	var console strings.Builder
	for lines := bufio.NewReader(out); ; {
		line, err := lines.ReadString('\n')
		if err != nil { // The cut may have torn the last line.
			break
		}
		console.WriteString(line)
		read(strings.TrimSpace(line), func(after time.Duration) { time.AfterFunc(after, func() { disk.doomed.Store(true) }) })
	}
	if ended := qemu.Wait(); powered.Err() == nil || limited.Err() != nil {
		t.Fatalf("the machine has ended before its power was cut (%v):\n%s", ended, &console)
	}
	must(t, errors.Join(l.Close(), <-served))
	// A real disk may have written any part of its cache.
	share := m.random.IntN(3)
	t.Logf("the disk had %d blocks in its cache, and keeps about %d%% of them", len(disk.cache), 25*share)
	must(t, disk.flush(func() bool { return m.random.IntN(4) < share }))
}
