package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/platform/buildfs"
)

const hostsFile = "/etc/hosts"

// recording follows a setup that will be cached: what it changes, and what it reads.
type recording struct {
	root         *buildfs.Root
	opens        *openWatch
	repositories map[string]gitDir
	states       map[string]repositoryState
	history      string
	hosts        []byte
	others       string // see describeUncached
}

// record starts a recording, which the caller must close.
func (n *Node) record(ctx context.Context, p setupPlan) (_ *recording, err error) {
	r := &recording{states: map[string]repositoryState{}}
	if r.repositories, err = n.repositories(); err != nil {
		return nil, err
	}
	if r.history, err = n.historyDigest(ctx); err != nil {
		return nil, err
	}
	ignored := map[string]bool{n.dirs.managed(): true}
	for dir, g := range r.repositories {
		if r.states[dir], err = g.state(ctx, dir); err != nil {
			return nil, err
		}
		for _, name := range runState {
			ignored[path.Join(g.path, name)] = true
		}
	}
	if r.root, err = buildfs.Track("/", func(name string) bool { return ignored["/"+name] }); err != nil {
		return nil, err
	}
	r.hosts, _ = os.ReadFile(hostsFile) // a sandbox need not have one
	r.others, r.opens = describeUncached(), n.watchOpens(p.tree, slices.Collect(maps.Values(r.repositories)))
	return r, nil
}

func (r *recording) close() {
	r.opens.stop()
	_ = r.root.Close() // it only stops a watch
}

// describeUncached describes the files that a script can change and a cache entry cannot have. Shared
// memory that killed processes have left does not count.
func describeUncached() string {
	resolver, _ := os.ReadFile("/etc/resolv.conf") // these need not exist
	hostname, _ := os.ReadFile("/etc/hostname")
	shared, _ := os.ReadDir("/dev/shm")
	text := fmt.Sprintf("%q %q", resolver, hostname)
	for _, entry := range shared {
		if name := entry.Name(); !strings.HasPrefix(name, "sem.") && !strings.HasPrefix(name, "PostgreSQL.") {
			text += " " + name
		}
	}
	return text
}

// header returns what the entry of the recorded setup needs besides its files, or why it can have none.
func (r *recording) header(ctx context.Context, n *Node, p setupPlan) (h entryHeader, _ error) {
	r.opens.stop()
	if h.Sources = newSources(n.dirs.checkout(), p.tree, r.opens.opened); r.opens.history || r.opens.lost {
		h.Sources.History = r.history
	}
	for dir, g := range r.repositories {
		now, err := g.state(ctx, dir)
		if err != nil {
			return h, err
		}
		if now.digest != r.states[dir].digest {
			return h, errors.New("it changed Git's refs or index; do that in .paddock/start.sh")
		}
		h.Config = append(h.Config, configChanges(g, r.states[dir].config, now.config)...)
	}
	hosts, _ := os.ReadFile(hostsFile) // as before
	var appended bool
	if h.Hosts, appended = bytes.CutPrefix(hosts, r.hosts); !appended || describeUncached() != r.others {
		return h, errors.New("it changed /etc/resolv.conf, /etc/hostname, /dev/shm or a line of /etc/hosts; do that in .paddock/start.sh")
	}
	return h, nil
}

// replay completes an entry whose files are in place.
func (n *Node) replay(ctx context.Context, h entryHeader) error {
	for _, c := range h.Config {
		if err := n.applyConfig(ctx, c); err != nil {
			return err
		}
	}
	if len(h.Hosts) > 0 {
		hosts, _ := os.ReadFile(hostsFile) // as in record
		if err := os.WriteFile(hostsFile, append(hosts, h.Hosts...), 0o644); err != nil {
			return err
		}
	}
	if err := h.Sources.restoreTimes(n.dirs.checkout()); err != nil {
		return err
	}
	for _, file := range h.UVRecords {
		if err := n.dirs.renewUVRecord(file); err != nil && !errors.Is(err, os.ErrNotExist) { // uv then builds the project again
			n.log.Warn("failed to renew a record of uv", slog.String("error", err.Error()))
		}
	}
	if len(h.Sources.Opened) == 0 {
		return nil
	}
	return n.git(n.dirs.checkout()).run(ctx, "update-index", "-q", "--refresh") // it has the times of the clone
}
