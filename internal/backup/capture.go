package backup

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/volume"
)

const (
	// patience is well below the timeout of a wake-up that waits for a locked volume.
	patience     = 10 * time.Second
	maxCaptures  = 5
	minScanDelay = 10 * time.Millisecond
	maxScanDelay = 250 * time.Millisecond
)

// capture fixes the content of the archive, before any of it is written.
//
// The backup's moment is that of the database's copy. Saved states never change, so capture opens those that
// exist before, during and after the copy, and then chooses the ones that the copied rows describe. Volumes do
// change, so they are locked first. If a change was missed, it starts over.
func (c *creator) capture() (*moment, error) {
	raiseFileLimit()
	if err := c.pinDurable(); err != nil { // the later calls, which delay wake-ups, then have little to do
		return nil, err
	}
	latest, err := c.rescan(scan{})
	if err != nil {
		return nil, err
	}
	deadline := time.Now().Add(patience)
	for try := 1; ; try++ {
		m, err := c.captureOnce(latest, deadline)
		if err != nil || !m.missed || try == maxCaptures {
			return m, err
		}
		latest = m.last()
		c.unlockVolumes()
		if err := backoff.Sleep(c.ctx, maxScanDelay); err != nil { // sandboxes that wait take their volumes
			return nil, err
		}
	}
}

func (c *creator) captureOnce(previous scan, deadline time.Time) (*moment, error) {
	first, attached, err := c.awaitPauses(previous, deadline)
	if err != nil {
		return nil, err
	}
	m := &moment{scans: []scan{first}, files: heldFiles{}}
	if err := errors.Join(c.pinDurable(), c.scanWhile(m, c.copyDatabase), c.pinDurable()); err != nil {
		return nil, err
	}
	replaced, err := c.confirmVolumes()
	if err != nil {
		return nil, err
	}
	if m.rows, err = c.readRows(); err != nil {
		return nil, err
	}
	m.chooseSandboxes()
	m.chooseSnapshots()
	m.chooseVolumes(c.volumes, attached, replaced)
	return m, nil
}

// awaitPauses locks the volumes, and returns a scan from after that. Until the deadline, it waits for sandboxes
// that are about to pause and cannot be saved before.
func (c *creator) awaitPauses(s scan, deadline time.Time) (_ scan, attached []string, err error) {
	for delays := backoff.New(minScanDelay, maxScanDelay); ; {
		if attached, err = c.lockVolumes(); err != nil {
			return s, nil, err
		}
		if s, err = c.rescan(s); err != nil {
			return s, nil, err
		}
		left := time.Until(deadline)
		var waiting, forVolume bool
		for _, b := range s.boxes {
			mounted := slices.ContainsFunc(b.Volumes, func(m volume.Mount) bool { return slices.Contains(attached, m.ID) })
			soon := b.Phase == journal.Pausing || b.Phase == journal.Paused || b.IdlePause > 0 && b.IdlePause < left
			if left <= 0 || !soon || b.ended() || b.whole() && !mounted {
				continue
			}
			waiting, forVolume = true, forVolume || mounted
			for _, m := range b.Volumes { // it may have one, and need the next
				c.unlockVolume(m.ID)
			}
		}
		if !waiting {
			return s, attached, nil
		}
		if !forVolume { // otherwise the locks keep one writer asleep while the next one finishes
			c.unlockVolumes()
		}
		if err := delays.Wait(c.ctx); err != nil {
			return s, nil, err
		}
	}
}

// scanWhile adds scans to m while do runs, and one after it.
func (c *creator) scanWhile(m *moment, do func() error) error {
	running, finish := context.WithCancel(context.WithoutCancel(c.ctx))
	result := make(chan error, 1)
	go func() {
		defer finish()
		result <- do()
	}()
	for delays := backoff.New(minScanDelay, time.Minute); ; { // the copy's moment is near its start
		finished := delays.Wait(running) != nil
		s, err := c.rescan(m.last())
		if m.scans = append(m.scans, s); finished || err != nil {
			return errors.Join(<-result, err)
		}
	}
}
