package guest

import (
	"context"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"connectrpc.com/connect"
	"github.com/fsnotify/fsnotify"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/treetar"
	"github.com/paddock-dev/paddock/internal/sandboxes/envdpb"
)

const (
	maxWatchedDirs     = 8192      // directories per watcher
	maxWatchers        = 64        // polled watchers
	maxPendingEvents   = 16384     // buffered events per polled watcher
	watcherIdleTimeout = time.Hour // a watcher not polled for this long is closed
)

// watcher translates inotify events below one directory into API events.
type watcher struct {
	g            *Guest
	dir          string
	recursive    bool
	includeEntry bool
	inotify      *fsnotify.Watcher
	watched      map[string]bool // used by one goroutine
	// arriving has the directories in which an upload's temporary file was just
	// renamed, and whether it replaced a file.
	arriving map[string]bool
}

type watchRequest interface {
	GetPath() string
	GetRecursive() bool
	GetIncludeEntry() bool
	GetAllowNetworkMounts() bool
}

func (a *fileAPI) watcher(u string, m watchRequest) (*watcher, error) {
	dir, _, err := a.g.target(u, m.GetPath())
	if err != nil {
		return nil, err
	}
	dir = trimSlash(dir)
	info, err := os.Stat(dir)
	if err != nil {
		return nil, fileError(dir, err)
	}
	if !info.IsDir() {
		return nil, badInput("path '%s' is not a directory", dir)
	}
	if kind := networkFSType(dir); kind != "" && !m.GetAllowNetworkMounts() {
		return nil, badInput("path '%s' is on a network file system (%s), which does not report changes", dir, kind)
	}
	inotify, err := fsnotify.NewWatcher()
	if err != nil {
		return nil, apiErrorf(connect.CodeResourceExhausted, fault.RuntimeFailed, "watch '%s': %s", dir, err.Error())
	}
	w := &watcher{g: a.g, dir: dir, recursive: m.GetRecursive(), includeEntry: m.GetIncludeEntry(), inotify: inotify, watched: map[string]bool{}, arriving: map[string]bool{}}
	if err := w.add(dir, func(*envdpb.FilesystemEvent) error { return nil }); err != nil {
		return nil, errors.Join(err, inotify.Close())
	}
	return w, nil
}

// add watches dir and, if the watcher is recursive, its subdirectories. It reports entries that already
// exist to found.
func (w *watcher) add(dir string, found func(*envdpb.FilesystemEvent) error) error {
	added, err := w.watch(dir)
	if err != nil || !added || !w.recursive {
		return err
	}
	return w.scan(dir, found)
}

// watch adds an inotify watch on dir and reports whether it is new.
func (w *watcher) watch(dir string) (bool, error) {
	if w.watched[dir] {
		return false, nil
	}
	if len(w.watched) == maxWatchedDirs {
		return false, apiErrorf(connect.CodeResourceExhausted, fault.InvalidInput, "more than %d directories to watch: watch a subdirectory", maxWatchedDirs)
	}
	switch err := w.inotify.Add(dir); {
	case errors.Is(err, syscall.ENOSPC):
		return false, apiErrorf(connect.CodeResourceExhausted, fault.RuntimeFailed, "watch '%s': the kernel's limit on watched directories was reached", dir)
	case err != nil:
		return false, fileError(dir, err)
	}
	w.watched[dir] = true
	return true, nil
}

// scan reports the existing entries of a watched directory. It watches each subdirectory before reporting
// it, because the client may modify it immediately.
func (w *watcher) scan(dir string, found func(*envdpb.FilesystemEvent) error) error {
	list, err := os.ReadDir(dir)
	if err != nil && len(list) == 0 {
		return ignoreNotFound(fileError(dir, err))
	}
	for _, entry := range list {
		if part, _ := treetar.IsPart(entry.Name()); part {
			continue
		}
		path, added := filepath.Join(dir, entry.Name()), false
		if entry.IsDir() {
			if added, err = w.watch(path); ignoreNotFound(err) != nil {
				return err
			}
		}
		if err := found(w.event(path, envdpb.EventType_EVENT_TYPE_CREATE)); err != nil {
			return err
		}
		if added {
			if err := w.scan(path, found); err != nil {
				return err
			}
		}
	}
	return nil
}

// unwatch removes the watches on a deleted or renamed directory and its descendants. Otherwise they would
// report stale paths, and fsnotify would later remove them under their new names.
func (w *watcher) unwatch(dir string) {
	for path := range w.watched {
		if path == dir || strings.HasPrefix(path, dir+"/") {
			_ = w.inotify.Remove(path) // the kernel may have removed it already
			delete(w.watched, path)
		}
	}
}

// ignoreNotFound ignores the error for a directory that disappeared before it could be watched.
func ignoreNotFound(err error) error {
	if errors.Is(err, fault.FileNotFound) || errors.Is(err, syscall.ENOTDIR) {
		return nil
	}
	return err
}

var eventTypes = []struct {
	op   fsnotify.Op
	kind envdpb.EventType
}{
	{fsnotify.Create, envdpb.EventType_EVENT_TYPE_CREATE},
	{fsnotify.Chmod, envdpb.EventType_EVENT_TYPE_CHMOD},
	{fsnotify.Write, envdpb.EventType_EVENT_TYPE_WRITE},
	{fsnotify.Remove, envdpb.EventType_EVENT_TYPE_REMOVE},
	{fsnotify.Rename, envdpb.EventType_EVENT_TYPE_RENAME},
}

func (w *watcher) event(path string, kind envdpb.EventType) *envdpb.FilesystemEvent {
	e := &envdpb.FilesystemEvent{Name: relativePath(w.dir, path), Type: kind}
	if w.includeEntry && kind != envdpb.EventType_EVENT_TYPE_REMOVE && kind != envdpb.EventType_EVENT_TYPE_RENAME {
		if entry, err := entryAt(path, w.g.users.idNames()); err == nil {
			e.Entry = entry
		}
	}
	return e
}

var errEventsLost = apiErrorf(connect.CodeDataLoss, fault.StateConflict, "events were lost: they came faster than they were read")

// run calls emit for each event and onTick for each tick, until ctx ends or a call fails.
func (w *watcher) run(ctx context.Context, emit func(*envdpb.FilesystemEvent) error, tick <-chan time.Time, onTick func() error) error {
	defer w.inotify.Close()
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-tick:
			if err := onTick(); err != nil {
				return err
			}
		case err, ok := <-w.inotify.Errors:
			switch {
			case !ok:
				return nil
			case errors.Is(err, fsnotify.ErrEventOverflow):
				return errEventsLost
			}
			return fileError(w.dir, err)
		case e, ok := <-w.inotify.Events:
			if !ok {
				return nil
			}
			if err := w.translate(e, emit); err != nil {
				return err
			}
		}
	}
}

func (w *watcher) translate(e fsnotify.Event, emit func(*envdpb.FilesystemEvent) error) error {
	if e.Name == w.dir {
		return nil // ignore events on the root itself
	}
	// An upload is reported as a write of its file, without its temporary file. A new file is first
	// created and given its owner.
	dir, name := filepath.Split(e.Name)
	if part, replacing := treetar.IsPart(name); part {
		if e.Has(fsnotify.Rename) {
			w.arriving[dir] = replacing
		}
		return nil
	}
	if replacing, ok := w.arriving[dir]; ok && e.Has(fsnotify.Create) {
		delete(w.arriving, dir)
		if e.Op |= fsnotify.Chmod | fsnotify.Write; replacing {
			e.Op = fsnotify.Write
		}
	}
	if w.watched[e.Name] && (e.Has(fsnotify.Remove) || e.Has(fsnotify.Rename)) {
		w.unwatch(e.Name)
	}
	var added bool
	if w.recursive && e.Has(fsnotify.Create) {
		if info, err := os.Lstat(e.Name); err == nil && info.IsDir() {
			if added, err = w.watch(e.Name); ignoreNotFound(err) != nil {
				return err
			}
		}
	}
	for _, k := range eventTypes {
		if !e.Has(k.op) {
			continue
		}
		if err := emit(w.event(e.Name, k.kind)); err != nil {
			return err
		}
	}
	if added {
		return w.scan(e.Name, emit)
	}
	return nil
}

// WatchDir streams events until the client disconnects.
func (a *fileAPI) WatchDir(ctx context.Context, r *connect.Request[envdpb.WatchDirRequest], stream *connect.ServerStream[envdpb.WatchDirResponse]) error {
	w, err := a.watcher(basicUser(r.Header()), r.Msg)
	if err != nil {
		return err
	}
	if err := stream.Send(&envdpb.WatchDirResponse{Event: &envdpb.WatchDirResponse_Start{Start: &envdpb.WatchDirResponse_StartEvent{}}}); err != nil {
		return errors.Join(err, w.inotify.Close())
	}
	ticker := time.NewTicker(keepaliveInterval(r.Header()))
	defer ticker.Stop()
	return w.run(ctx, func(e *envdpb.FilesystemEvent) error {
		return stream.Send(&envdpb.WatchDirResponse{Event: &envdpb.WatchDirResponse_Filesystem{Filesystem: e}})
	}, ticker.C, func() error {
		return stream.Send(&envdpb.WatchDirResponse{Event: &envdpb.WatchDirResponse_Keepalive{Keepalive: &envdpb.WatchDirResponse_KeepAlive{}}})
	})
}

// watchers holds the polled watchers, which buffer their events for GetWatcherEvents.
type watchers struct {
	mu     sync.Mutex
	closed bool
	byID   map[string]*polledWatcher
	work   sync.WaitGroup
}

type polledWatcher struct {
	stop context.CancelFunc

	// Guarded by watchers.mu.
	events   []*envdpb.FilesystemEvent
	failed   error // returned once, by the next poll
	polledAt time.Time
}

func newWatchers() *watchers { return &watchers{byID: map[string]*polledWatcher{}} }

func (s *watchers) add(w *watcher) (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, k := range s.byID {
		if time.Since(k.polledAt) > watcherIdleTimeout {
			k.stop()
			delete(s.byID, id)
		}
	}
	if s.closed || len(s.byID) >= maxWatchers {
		return "", apiErrorf(connect.CodeResourceExhausted, fault.InvalidInput, "%d watchers are open: remove one first", len(s.byID))
	}
	ctx, stop := context.WithCancel(context.Background())
	k := &polledWatcher{stop: stop, polledAt: time.Now()}
	id := rand.Text()
	s.byID[id] = k
	s.work.Go(func() {
		err := w.run(ctx, func(e *envdpb.FilesystemEvent) error {
			s.mu.Lock()
			defer s.mu.Unlock()
			if len(k.events) == maxPendingEvents {
				k.events, k.failed = nil, errEventsLost
			}
			k.events = append(k.events, e)
			return nil
		}, nil, nil)
		if err != nil && !errors.Is(err, context.Canceled) {
			s.mu.Lock()
			defer s.mu.Unlock()
			k.failed = err
		}
	})
	return id, nil
}

func (s *watchers) closeAll() {
	s.mu.Lock()
	s.closed = true
	for _, k := range s.byID {
		k.stop()
	}
	s.mu.Unlock()
	s.work.Wait()
}

// removeAll stops every watcher and invalidates its ID.
func (s *watchers) removeAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, k := range s.byID {
		k.stop()
		delete(s.byID, id)
	}
}

func noWatcher(id string) error {
	return apiErrorf(connect.CodeNotFound, fault.NotFound, "watcher with id '%s' not found", id)
}

func (a *fileAPI) CreateWatcher(_ context.Context, r *connect.Request[envdpb.CreateWatcherRequest]) (*connect.Response[envdpb.CreateWatcherResponse], error) {
	w, err := a.watcher(basicUser(r.Header()), r.Msg)
	if err != nil {
		return nil, err
	}
	id, err := a.g.watchers.add(w)
	if err != nil {
		return nil, errors.Join(err, w.inotify.Close())
	}
	return connect.NewResponse(&envdpb.CreateWatcherResponse{WatcherId: id}), nil
}

// GetWatcherEvents returns the events since the previous call.
func (a *fileAPI) GetWatcherEvents(_ context.Context, r *connect.Request[envdpb.GetWatcherEventsRequest]) (*connect.Response[envdpb.GetWatcherEventsResponse], error) {
	s := a.g.watchers
	s.mu.Lock()
	defer s.mu.Unlock()
	k, ok := s.byID[r.Msg.GetWatcherId()]
	if !ok {
		return nil, noWatcher(r.Msg.GetWatcherId())
	}
	k.polledAt = time.Now()
	if err := k.failed; err != nil {
		k.failed = nil
		return nil, err
	}
	events := k.events
	k.events = nil
	return connect.NewResponse(&envdpb.GetWatcherEventsResponse{Events: events}), nil
}

func (a *fileAPI) RemoveWatcher(_ context.Context, r *connect.Request[envdpb.RemoveWatcherRequest]) (*connect.Response[envdpb.RemoveWatcherResponse], error) {
	s := a.g.watchers
	s.mu.Lock()
	defer s.mu.Unlock()
	k, ok := s.byID[r.Msg.GetWatcherId()]
	if !ok {
		return nil, noWatcher(r.Msg.GetWatcherId())
	}
	k.stop()
	delete(s.byID, r.Msg.GetWatcherId())
	return connect.NewResponse(&envdpb.RemoveWatcherResponse{}), nil
}
