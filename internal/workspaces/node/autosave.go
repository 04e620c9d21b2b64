package node

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

const (
	// autosaveRetry is the longest interval after an autosave that failed.
	autosaveRetry = 30 * time.Second
	// restFactor keeps the periodic autosaves of a large checkout to a small share of the sandbox's
	// time. It stretches their interval by at most the same factor.
	restFactor = 10
	// maxRereads limits how often a snapshot is taken again because of what the agent did meanwhile.
	maxRereads = 2
)

// autosaver saves the work of a session while its agent runs. Like a delivery, it writes only to a
// scratch repository.
type autosaver struct {
	*agentSession
	route   string
	saved   string        // identifies the work that is stored; empty for the work that the session started with
	dates   commitDates   // of the last snapshot
	warning string        // of the last snapshot
	took    time.Duration // by the last snapshot
}

// commitDates has the dates of automatic commits, by tree and parent. With the same date, the same work
// gets the same commit in the next autosave.
type commitDates map[string]string

// startAutosaves runs the session's autosaves until a.stopAutosaves is called. The result waits for their end.
func (a *agentSession) startAutosaves() (wait func()) {
	ctx, stop := context.WithCancel(a.setup)
	done := make(chan struct{})
	a.stopAutosaves = stop
	go func() {
		defer close(done)
		if config := a.input.Autosave; config != nil && config.IntervalSeconds > 0 {
			s := &autosaver{agentSession: a, route: nodelink.GatewayAutosave + a.execution.id + "/"}
			s.loop(ctx, time.Duration(config.IntervalSeconds)*time.Second)
		}
	}()
	return func() { <-done }
}

// turnEnded asks for an autosave, unless the session's delivery is next.
func (a *agentSession) turnEnded(more bool) {
	if a.input.Autosave != nil && (more || a.input.Autosave.KeepOpen) {
		a.autosaveDue.Fire()
	}
}

func (s *autosaver) loop(ctx context.Context, interval time.Duration) {
	for wait := interval; ; {
		select {
		case <-ctx.Done():
			return
		case <-s.autosaveDue:
		case <-time.After(max(wait, restFactor*min(s.took, interval))):
		}
		wait = interval
		if err := s.save(ctx); err != nil && ctx.Err() == nil {
			s.node.log.Warn("failed to autosave", slog.String("error", err.Error()))
			wait = min(interval, autosaveRetry)
		}
	}
}

func (s *autosaver) save(ctx context.Context) error {
	var ticket nodelink.AutosaveTicket
	if err := s.node.gateway.post(ctx, s.route+nodelink.AutosaveBegin, struct{}{}, &ticket); err != nil {
		return err
	}
	ticket.Prior = s.input.Prior
	d := &delivery{
		Deliver: ticket.Deliver, node: s.node, session: s.execution, dir: filepath.Join(s.node.dirs.scratch(s.execution.id), "autosave"),
		live: true, earlierDates: s.dates, dates: commitDates{},
	}
	defer s.node.removeAll(d.dir)
	err := s.store(ctx, ticket.Number, d)
	if err != nil && ctx.Err() == nil {
		failed := nodelink.AutosaveResult{Number: ticket.Number, Failure: explain(err, fault.DeliveryFailed, "save the work").Message}
		err = errors.Join(err, s.finish(ctx, failed))
	}
	return err
}

func (s *autosaver) finish(ctx context.Context, result nodelink.AutosaveResult) error {
	if err := ctx.Err(); err != nil { // its git commands may have been killed with the agent
		return err
	}
	return s.node.gateway.post(ctx, s.route+nodelink.AutosaveFinish, result, nil)
}

func (s *autosaver) store(ctx context.Context, number int64, d *delivery) error {
	ctx, cancel := context.WithTimeout(ctx, freezeTimeout)
	defer cancel()
	began := time.Now()
	shot, err := d.steadySnapshot(ctx, s.warning)
	if s.took = time.Since(began); err != nil {
		return err
	}
	var work string
	if s.dates, s.warning = d.dates, shot.warning; shot.changed {
		work = shot.commit + shot.attachment.manifest().Digest() + shot.warning
	}
	if work == s.saved {
		return s.finish(ctx, nodelink.AutosaveResult{Number: number})
	}
	if _, err := d.measureObjects(ctx, shot); err != nil {
		return err
	}
	// One upload at a time leaves a part of the link's window to the agent's model requests.
	if d.Bundle != nil {
		if err := s.node.gateway.upload(ctx, s.route, *d.Bundle, func(w io.Writer) error { return d.writeBundle(ctx, w) }); err != nil {
			return err
		}
	}
	if err := s.node.gateway.upload(ctx, s.route, d.History, d.writeHistory); err != nil {
		return err
	}
	s.saved = work
	if err = s.finish(ctx, nodelink.AutosaveResult{Number: number, Commit: d.Commit, Bundle: d.Bundle, History: &d.History}); err != nil {
		s.saved = "unknown" // perhaps only the response was lost
	}
	return err
}

// steadySnapshot takes a snapshot during which no ref changed, if it can. Otherwise a command such as
// `git stash` could move work from files that are yet to be read to a ref that already was. A warning
// other than the known one must repeat, because the agent may only have been writing the part that failed.
func (d *delivery) steadySnapshot(ctx context.Context, known string) (snapshot, error) {
	refs := func() map[string]string {
		dir, _ := d.node.gitDirOf(d.node.dirs.checkout())
		all, _ := dir.refs(ctx) // the snapshot reports a failure
		all["HEAD"] = d.node.user.readText(dir.path, "HEAD")
		return all
	}
	for rereads := 0; ; rereads++ {
		before := refs()
		shot, err := d.snapshot(ctx)
		if rereads == maxRereads || maps.Equal(before, refs()) && (shot.warning == "" || shot.warning == known) {
			return shot, err
		}
		known = shot.warning
	}
}

// checkRoom fails if an autosave's copy of files could take disk space that the agent needs.
func (d *delivery) checkRoom(files map[string]fs.FileInfo) error {
	var disk unix.Statfs_t
	if !d.live {
		return nil
	}
	if err := unix.Statfs(d.dir, &disk); err != nil {
		return err
	}
	var size int64
	for _, info := range files {
		size += info.Size() + fileOverhead
	}
	if size > int64(disk.Bavail)*disk.Bsize/2 {
		return errors.Join(failure(fault.SandboxDiskFull, "a copy of the uncommitted files would take %d MiB, over half of the free disk (--disk)", size>>20), unix.ENOSPC)
	}
	return nil
}
