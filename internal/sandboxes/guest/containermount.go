package guest

import (
	"bufio"
	"cmp"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"connectrpc.com/connect"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/inroot"
	"github.com/paddock-dev/paddock/internal/platform/mirror"
	"github.com/paddock-dev/paddock/internal/sandboxes/containerlink"
)

// containerMount is the guest's side of a containerlink.Mount.
type containerMount struct {
	mu       sync.Mutex
	tree     *mirror.Tree // nil before the first call
	run      string
	sequence int // of the last call whose changes were applied
}

// mountPoints returns the paths that do not belong to the directory above them.
func (c *container) mountPoints() []string {
	points := slices.Clone(c.spec.Scratch)
	for _, m := range c.spec.Mounts {
		points = append(points, m.Target)
	}
	return points
}

// resolveMountPoints replaces the links in their paths, such as /var/run, so that comparing their names is enough.
func (c *container) resolveMountPoints() error {
	root, err := os.OpenRoot("/")
	if err != nil {
		return err
	}
	defer root.Close()
	resolve := func(dir string) string {
		resolved, dirErr := inroot.Dir(root, dir[1:])
		if err = cmp.Or(err, fileError(dir, dirErr)); resolved == "." && dir != "/" {
			err = badInput("the mount point '%s' is a link to /", dir)
		}
		return filepath.Join("/", resolved)
	}
	for i, dir := range c.spec.Scratch {
		c.spec.Scratch[i] = resolve(filepath.Join("/", dir))
	}
	for i, m := range c.spec.Mounts {
		if target := filepath.Join("/", m.Target); m.File {
			c.spec.Mounts[i].Target = filepath.Join(resolve(filepath.Dir(target)), filepath.Base(target))
		} else {
			c.spec.Mounts[i].Target = resolve(target)
		}
	}
	return err
}

func (c *container) isMountPoint(name string) bool { return slices.Contains(c.mountPoints(), name) }

// mountsBelow returns the mount points in a directory, relative to it.
func (c *container) mountsBelow(dir string) (names []string) {
	for _, point := range append(c.mountPoints(), c.dir) {
		if name, below := strings.CutPrefix(point, dir+"/"); below {
			names = append(names, name)
		}
	}
	return names
}

// serveContainerMount serves containerlink.PathMount.
func (g *Guest) serveContainerMount(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	index, indexErr := strconv.Atoi(q.Get("index"))
	sequence, sequenceErr := strconv.Atoi(q.Get("sequence"))
	c, err := g.findContainer()
	if err == nil && (indexErr != nil || sequenceErr != nil || index < 0 || index >= len(c.mounts)) {
		err = badInput("the container has no such mount")
	}
	if err == nil {
		c.mu.Lock()
		err = c.checkAwake(containerlink.PathMount)
		c.mu.Unlock()
	}
	if err != nil {
		drainAndReject(w, r, err)
		return
	}
	m, spec := &c.mounts[index], c.spec.Mounts[index]
	m.mu.Lock()
	defer m.mu.Unlock()
	if sequence == 1 && (m.tree == nil || m.run != q.Get("run")) {
		m.run = q.Get("run")
		err = c.resetMount(m, spec)
	}
	if err == nil {
		err = m.receive(spec, sequence, r.Body)
	}
	if err == nil {
		err = m.tree.Scan(q.Get("last") == "true")
	}
	if err != nil {
		drainAndReject(w, r, mountError(spec.Target, err))
		return
	}
	out := bufio.NewWriterSize(w, 64<<10)
	if errors.Join(m.tree.Send(out), out.Flush()) != nil {
		panic(http.ErrAbortHandler) // The client asks again, and gets these changes with any later ones.
	}
}

func mountError(target string, err error) error {
	if errors.Is(err, fault.StateConflict) {
		return apiErrorf(connect.CodeFailedPrecondition, fault.StateConflict, "%s", strings.TrimSuffix(err.Error(), ": "+fault.StateConflict.Name))
	}
	return fileError(target, err)
}

// resetMount replaces what is at a mount's target with an empty directory or file.
func (c *container) resetMount(m *containerMount, spec containerlink.Mount) (err error) {
	if m.tree != nil {
		m.tree.Close()
	}
	m.tree, m.sequence = nil, 0
	if spec.File {
		err = errors.Join(os.MkdirAll(filepath.Dir(spec.Target), 0o755), os.RemoveAll(spec.Target)) //nolint:gosec // as in Docker
	} else if err = os.MkdirAll(spec.Target, 0o755); err == nil { //nolint:gosec // as in Docker
		err = c.empty(spec.Target)
	}
	if err == nil {
		m.tree, err = mirror.Open(spec.Target, spec.File, mirror.Options{Follower: spec.ReadOnly, Ignore: c.mountsBelow(spec.Target)})
	}
	return err
}

// receive applies the changes of a call, unless an earlier attempt of it has.
func (m *containerMount) receive(spec containerlink.Mount, sequence int, changes io.Reader) error {
	if m.tree == nil || sequence != m.sequence && sequence != m.sequence+1 {
		return fault.New(fault.StateConflict, "the sandbox was restarted, or restored to an earlier state")
	}
	// Docker would refuse to move or remove the mount point. Its files must not count as deleted because it has moved.
	if detached, empty := m.tree.Detached(); detached && !empty {
		return fault.New(fault.StateConflict, "the container has moved the mount point")
	} else if detached {
		dir := spec.Target
		if spec.File {
			dir = filepath.Dir(dir)
		}
		if err := errors.Join(os.MkdirAll(dir, 0o755), m.tree.Reattach()); err != nil { //nolint:gosec // as in Docker
			return err
		}
	}
	if sequence > m.sequence {
		m.tree.Acknowledge()
		if err := m.tree.Receive(changes); err != nil {
			return err
		}
		m.sequence = sequence
	}
	_, err := io.Copy(io.Discard, changes)
	return err
}
