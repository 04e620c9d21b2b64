package cubelet

import (
	"context"
	"errors"
	"io"
	"os"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/sandboxlog"
)

// logPollInterval is how often a followed log is checked for new output.
const logPollInterval = 100 * time.Millisecond

// ReadLogs sends the last tail lines that a sandbox's start command and runtime wrote, or the whole
// retained log if tail is 0. With follow, it continues until the sandbox stops running.
func (c *Cubelet) ReadLogs(ctx context.Context, id string, tail int, follow bool, send func([]byte) error) error {
	s, err := c.Find(id)
	if err != nil {
		return err
	}
	if tail < 0 {
		return fault.New(fault.InvalidInput, "logs of sandbox %s: the number of lines must not be negative, got %d", id, tail)
	}
	if e, current, _ := s.observe(); follow && current == resuming && e.Runtime != "" { // the standby's file replaces the log
		if err := waitFor(ctx, s.started); err != nil {
			return fault.Wrap(fault.Cancelled, err, "logs of sandbox %s", id)
		}
	}
	exit := s.startExit(ctx) // query first, so that the guest's exit line is in the file
	c.ledger.Lock()
	path := s.box.Log
	c.ledger.Unlock()
	f, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil // nothing was written yet
	}
	if err != nil {
		return fault.Wrap(fault.DataDirUnusable, err, "log of sandbox %s", id)
	}
	defer f.Close()
	initial, err := f.Stat()
	if err != nil {
		return fault.Wrap(fault.DataDirUnusable, err, "log of sandbox %s", id)
	}
	var log io.ReaderAt = f
	if !follow {
		log = io.NewSectionReader(f, 0, initial.Size()) // later output would exceed tail
	}
	at, closing, err := sandboxlog.View(f, initial.Size(), tail, exit)
	if err != nil {
		return fault.Wrap(fault.DataDirUnusable, err, "log of sandbox %s", id)
	}
	if follow { // the master responds only after the first message, and the log may stay empty
		if err := send(nil); err != nil {
			return fault.Wrap(fault.Cancelled, err, "logs of sandbox %s", id)
		}
	}
	tick := time.NewTicker(logPollInterval)
	defer tick.Stop()
	buffer := make([]byte, ChunkSize)
	for last := !follow; ; {
		n, err := log.ReadAt(buffer, at)
		if n > 0 {
			if err := send(buffer[:n]); err != nil {
				return fault.Wrap(fault.Cancelled, err, "logs of sandbox %s", id)
			}
			at += int64(n)
			continue
		}
		if err != nil && !errors.Is(err, io.EOF) {
			return fault.Wrap(fault.DataDirUnusable, err, "log of sandbox %s", id)
		}
		if closing != nil {
			if err := send(closing); err != nil {
				return fault.Wrap(fault.Cancelled, err, "logs of sandbox %s", id)
			}
			closing = nil
		}
		if last {
			return nil
		}
		select {
		case <-ctx.Done():
			return nil
		case <-s.alive.Done():
			last = true // read once more for its final output
		case <-tick.C:
			if info, err := f.Stat(); err == nil && info.Size() < at {
				at = 0 // the log was truncated
			}
		}
	}
}
