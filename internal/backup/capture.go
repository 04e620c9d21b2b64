package backup

import (
	"context"
	"errors"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/backoff"
)

const (
	maxCaptures  = 5
	minScanDelay = 10 * time.Millisecond
	maxScanDelay = 250 * time.Millisecond
)

// capture fixes the content of the archive, before any of it is written.
//
// The backup's moment is that of the database's copy. Saved states never change, so capture opens those that
// exist before, during and after the copy, and then chooses the ones that the copied rows describe. Volumes do
// change, so they are locked first. Running sandboxes and their volumes are copied just before. If a change was
// missed, it starts over.
func (c *creator) capture() (*moment, error) {
	raiseFileLimit()
	if err := c.pinDurable(); err != nil { // the later calls, which delay wake-ups, then have little to do
		return nil, err
	}
	c.inUse = inUse{began: time.Now(), existed: map[string]bool{}, failures: map[string]error{}}
	latest, err := c.rescan(scan{})
	if err := errors.Join(err, c.eachVolume(func(id string) error { c.existed[id] = true; return nil })); err != nil {
		return nil, err
	}
	for try := 1; ; try++ {
		m, err := c.captureOnce(latest)
		if err != nil || !m.missed || try == maxCaptures {
			return m, err
		}
		latest = m.last()
		for _, b := range latest.boxes {
			if b.outdated() {
				b.live = nil
				if b.source == copied {
					b.source = noState
				}
			}
		}
		c.unlockVolumes()
		if err := backoff.Sleep(c.ctx, maxScanDelay); err != nil { // sandboxes that wait take their volumes
			return nil, err
		}
	}
}

func (c *creator) captureOnce(previous scan) (*moment, error) {
	first, attached, err := c.copyRunning(previous)
	if err != nil {
		return nil, err
	}
	m := &moment{inUse: &c.inUse, scans: []scan{first}, locked: c.volumes, attached: attached, files: heldFiles{}}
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
	m.chooseVolumes(replaced)
	return m, nil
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
