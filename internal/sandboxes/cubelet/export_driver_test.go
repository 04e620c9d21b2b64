package cubelet

import (
	"context"
	"io"
	"sync"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/microvm"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runsc"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
)

// Background jobs read a sandbox's driver without a lock, so a test cannot replace it. Instead, each
// driver is wrapped when it opens, and looks up the hooks of a sandbox at each call.
func init() {
	for name, kind := range driverKinds {
		open := kind.open
		kind.open = func(env *environment, dir string) (runtime.Driver, error) {
			d, err := open(env, dir)
			switch d := d.(type) {
			case *runsc.Driver:
				return hookedRunsc{d}, err
			case *microvm.Driver:
				return hookedVM{d}, err
			}
			return d, err
		}
		driverKinds[name] = kind
	}
}

// driverHooks apply to a sandbox until it is resumed.
type driverHooks struct {
	current         func() bool
	observe         func(step string)
	failCheckpoints bool
}

var hooksByBox sync.Map

func (c *Cubelet) setHooks(id string, h driverHooks) {
	c.ledger.Lock()
	defer c.ledger.Unlock()
	s := c.ledger.sandboxes[id]
	h.current = func() bool { now, _ := c.Find(id); return now == s }
	hooksByBox.Store(s.box.ID, h)
}

func hooksOf(box string) driverHooks {
	if h, ok := hooksByBox.Load(box); ok && h.(driverHooks).current() {
		return h.(driverHooks)
	}
	return driverHooks{}
}

// ObserveSave calls hook before ("diff") and after ("diffed") the layer or the file list of a sandbox is written.
func (c *Cubelet) ObserveSave(id string, hook func(step string)) {
	c.setHooks(id, driverHooks{observe: hook})
}

// AfterDiff calls hook when the layer of a sandbox has been written.
func (c *Cubelet) AfterDiff(id string, hook func()) {
	c.ObserveSave(id, func(step string) {
		if step == "diffed" {
			hook()
		}
	})
}

// FailCheckpoints makes runsc fail at each checkpoint of a gVisor sandbox.
func (c *Cubelet) FailCheckpoints(id string) { c.setHooks(id, driverHooks{failCheckpoints: true}) }

func observeDiff(box string, diff func() error) error {
	if observe := hooksOf(box).observe; observe != nil {
		observe("diff")
		defer observe("diffed")
	}
	return diff()
}

type hookedRunsc struct{ *runsc.Driver }

func (d hookedRunsc) Diff(ctx context.Context, id, path string, limit int64) error {
	return observeDiff(id, func() error { return d.Driver.Diff(ctx, id, path, limit) })
}

func (d hookedRunsc) Checkpoint(ctx context.Context, id, dir string, stay bool) error {
	if hooksOf(id).failCheckpoints {
		dir = "/dev/null/image"
	}
	return d.Driver.Checkpoint(ctx, id, dir, stay)
}

func (d hookedRunsc) Export(ctx context.Context, id, dir string, to runtime.Sink) error {
	if hooksOf(id).failCheckpoints && dir != "" {
		dir = "/dev/null/image"
	}
	return d.Driver.Export(ctx, id, dir, hookedSink{to, id})
}

type hookedSink struct {
	runtime.Sink
	box string
}

func (s hookedSink) List(list io.Reader) error {
	return observeDiff(s.box, func() error { return s.Sink.List(list) })
}

type hookedVM struct{ *microvm.Driver }

func (d hookedVM) Diff(ctx context.Context, id, path string, limit int64) error {
	return observeDiff(id, func() error { return d.Driver.Diff(ctx, id, path, limit) })
}

// Unprotect makes the cubelet ignore the journal of a sandbox's files.
func (c *Cubelet) Unprotect(id string) {
	s, _ := c.Find(id)
	s.opMu.Lock()
	defer s.opMu.Unlock()
	s.update(func() { s.status.Protected = false })
	_ = c.journal.Put(s.entry())
}

// Autosave saves the files of a sandbox now.
func (c *Cubelet) Autosave(ctx context.Context, id string) error {
	s, err := c.Find(id)
	if err != nil {
		return err
	}
	s.opMu.Lock()
	defer s.opMu.Unlock()
	return c.writeAutosave(ctx, s, func() error { return nil })
}
