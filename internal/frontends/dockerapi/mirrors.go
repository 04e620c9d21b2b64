package dockerapi

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/mirror"
	"github.com/paddock-dev/paddock/internal/sandboxes/containerlink"
)

const (
	mirrorInterval = 400 * time.Millisecond
	// thoroughInterval bounds the delay of changes that the system does not report, as on a network file system.
	thoroughInterval = 10 * time.Second
	maxListedSkips   = 20 // for each container
	maxSendAttempts  = 10 // while files shrink
)

// mirrors copies the files of a container's bind mounts, during each of its runs.
type mirrors struct {
	mu       sync.Mutex
	trees    []*mirror.Tree // one for each bind; nil between runs
	run      int
	sequence int
	began    time.Time   // the last copy
	thorough time.Time   // the last thorough scan
	undone   atomic.Bool // files that the container must not change have yet to be restored

	skipMu  sync.Mutex
	skipped map[string]bool
}

// checkMirrors refuses to run anything in a container whose mounts another server copies. Their paths are those of that
// server's machine, and a container that another server has created must not choose files on this one.
func (c *container) checkMirrors() error {
	if len(c.Binds) > 0 && c.mirrors == nil {
		return refuse("running container "+c.name+", whose bind mounts belong to another `paddock docker`",
			"remove it with `docker rm` or `docker compose down`, and create it again. To use it from several commands, keep one server with --socket")
	}
	return nil
}

// checkUpload refuses a copy into a mount that this server is not copying, because the next start would replace those files.
func (c *container) checkUpload(dir string, archive *spool) error {
	if len(c.Binds) == 0 || c.mirrors != nil && c.current().Running {
		return nil
	}
	return archive.each(func(h *tar.Header, _ io.Reader) error {
		for _, b := range c.Binds {
			if strings.HasPrefix(path.Join("/", dir, h.Name)+"/", b.Target+"/") {
				return refuse("copying into a bind mount of a stopped container", "copy the files to "+b.Source)
			}
		}
		return nil
	})
}

// beginMounts fills the container's mounts for a run, and keeps them equal to their sources until that has ended.
func (c *container) beginMounts(run int) error {
	m := c.mirrors
	if m == nil {
		return c.checkMirrors()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.close()
	for _, b := range c.Binds {
		tree, err := mirror.Open(b.Source, b.File, mirror.Options{Guarded: true, Skipped: func(name, reason string) { c.noteSkip(path.Join(b.Target, name), reason) }})
		if err != nil {
			m.close()
			return invalid("open the source of a bind mount: %v", err)
		}
		m.trees = append(m.trees, tree)
	}
	m.run, m.sequence, m.thorough = run, 1, time.Now()
	for i := range c.Binds { // An outer mount empties its directory first.
		if err := c.copyMount(i, true, false); err != nil {
			m.close()
			return c.lose(err)
		}
	}
	go c.followMounts(run)
	return nil
}

func (m *mirrors) close() {
	for _, tree := range m.trees {
		tree.Close()
	}
	m.trees = nil
}

// followMounts copies changes until a run has ended.
func (c *container) followMounts(run int) {
	for backoff.Sleep(c.ctx, mirrorInterval) == nil && c.current().Exits == run && c.syncMounts(false) == nil {
	}
	m := c.mirrors
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.run != run || m.trees == nil {
		return
	}
	if m.close(); c.isRemoved() {
		c.s.recordFailure(c.name, errors.New("it was removed before the last changes to its bind mounts were copied"))
	}
}

// syncMounts makes both sides of each mount equal, if this server copies them. last says that the run has ended.
func (c *container) syncMounts(last bool) error {
	m, asked := c.mirrors, time.Now()
	if m == nil {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := c.failed(); err != nil || m.trees == nil || !last && m.began.After(asked) {
		return err
	}
	m.began = time.Now()
	thorough := time.Since(m.thorough) > thoroughInterval
	if thorough {
		m.thorough = m.began
	}
	for round := 0; round == 0 || round == 1 && m.undone.Swap(false); round++ {
		m.sequence++
		var group errgroup.Group
		for i := range m.trees {
			group.Go(func() error { return c.copyMount(i, thorough, last) })
		}
		if err := group.Wait(); err != nil {
			return c.lose(err)
		}
	}
	if last {
		m.close()
	}
	return nil
}

// copyMount sends the changes to one mount's source, and applies those that come back once they have all arrived.
func (c *container) copyMount(index int, thorough, last bool) (err error) {
	m, b := c.mirrors, c.Binds[index]
	defer func() {
		if err != nil {
			err = fmt.Errorf("copying its mount %s: %w", b.Target, err)
		}
	}()
	tree := m.trees[index]
	var own, theirs spool
	defer own.discard()
	defer theirs.discard()
	for attempt := 1; attempt == 1 || errors.Is(err, mirror.ErrShrunk) && attempt <= maxSendAttempts; attempt++ {
		own.discard()
		if err = tree.Scan(thorough); err == nil {
			err = tree.Send(&own)
		}
	}
	if err != nil {
		return err
	}
	target := fmt.Sprintf("%s?index=%d&run=%d&sequence=%d&last=%t", containerlink.PathMount, index, m.run, m.sequence, last)
	if err := c.exchange(c.ctx, http.MethodPost, target, own.from(0), c.spoolChanges(&theirs)); err != nil {
		return err
	}
	tree.Acknowledge()
	if theirs.size == 2*tarBlock { // That is an empty archive.
		return nil
	}
	if reason := unwritable(b, tree); reason != "" {
		found, err := tree.Undo(theirs.from(0), reason+", so the container's change is undone")
		m.undone.CompareAndSwap(false, found)
		return err
	}
	// An incident such as a full disk may have damaged the files.
	if c.trial().read(); c.ctx.Err() != nil {
		return c.ctx.Err()
	}
	if err := tree.Receive(theirs.from(0)); err != nil && unwritable(b, tree) == "" { // The source may have been deleted meanwhile.
		return err
	}
	return nil
}

// unwritable returns why Docker would let the container write nothing to a mount, or "".
func unwritable(b bind, tree *mirror.Tree) string {
	if b.ReadOnly {
		return "the mount is read-only"
	}
	if detached, empty := tree.Detached(); detached && empty {
		return "the mount's source has been deleted"
	}
	return ""
}

// spoolChanges returns a function that keeps the guest's response, which can be no larger than the container's files.
func (c *container) spoolChanges(to *spool) func(io.Reader) error {
	return func(changes io.Reader) error {
		to.discard()
		limit := c.sandbox.DiskBytes + c.sandbox.MemBytes
		_, err := io.Copy(to, io.LimitReader(changes, limit+1))
		if _, local := errors.AsType[*fs.PathError](err); err != nil && !local {
			return interrupted(err)
		}
		if to.size > limit {
			return fault.New(fault.ArchiveRefused, "the changed files are larger than the container's disk")
		}
		return err
	}
}

// noteSkip lists a file that is not copied.
func (c *container) noteSkip(name, reason string) {
	m := c.mirrors
	m.skipMu.Lock()
	defer m.skipMu.Unlock()
	if m.skipped[name] || len(m.skipped) > maxListedSkips {
		return
	}
	if m.skipped[name] = true; len(m.skipped) > maxListedSkips {
		c.s.Warn("container " + c.name + ": further files of its bind mounts are not copied, and not listed")
		return
	}
	c.s.Warn(fmt.Sprintf("container %s: %.300q is not copied, because %.100s", c.name, name, reason))
}
