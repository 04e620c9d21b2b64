package combined

import (
	"cmp"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
)

var onFirstHost = option{apply: func(_ *world, d *draft) {
	anyHost(d)
	d.request.Scope, d.pinned = hostIDs[:1], true
}}

// backUp saves the master's machine while one idle-pause sandbox serves a command, and another keeps
// writing to its disk and its volume. Each sandbox must be restored as of one moment.
func (w *world) backUp() {
	archive := filepath.Join(w.t.TempDir(), "archive")
	if !w.hosts.real() {
		w.Must("backup", archive)
		w.Must("restore", "--verify", archive)
		return
	}
	v := w.createVolume()
	writer := w.asleep(w.create(idlePause, onFirstHost, option{apply: func(_ *world, d *draft) {
		d.volume, d.request.NamedVolumes = v, []client.NamedVolumeMount{{Name: v.name, Path: "/data"}}
	}}))
	w.access(writer, "write data that keeps the backup busy", func() error {
		return errOf(execute(w.ctx, writer.tenant.Client, writer.id, "", "sh", "-c", "head -c 24000000 /dev/urandom >/tmp/bulk"))
	})
	w.asleep(writer)
	awake := w.asleep(w.create(idlePause, onFirstHost))
	moments := map[*sandbox][]map[string]string{}
	for _, s := range w.sandboxes {
		if shown := w.show(s); shown.HostID == hostIDs[0] {
			restored := *s
			if shown.Status != client.SandboxPaused {
				restored.loseMemory()
			}
			moments[s] = append(moments[s], restored.files())
		}
	}

	var warnings strings.Builder
	started, done := make(chan struct{}), make(chan error, 1)
	w.access(awake, "start a command", func() error {
		go func() {
			done <- w.duringCommand(awake, func(uint32) error { return w.backUpSlowly(archive, &warnings, started) })
		}()
		select {
		case err := <-done:
			return err
		case <-started:
			return nil
		}
	})
	for len(done) == 0 {
		w.writeAll(writer)
		moments[writer] = append(moments[writer], w.asleep(writer).files())
	}
	w.logf("operator: back up: %s", &warnings)
	w.check(<-done)
	w.checkRestore(archive, moments)
	w.deleteVolume(v)
}

// backUpSlowly reads the archive through a pipe, and closes started after its first bytes.
func (w *world) backUpSlowly(archive string, warnings io.Writer, started chan<- struct{}) error {
	file, err := os.Create(archive)
	if err != nil {
		return err
	}
	defer file.Close()
	cmd := w.CommandContext(w.ctx, "backup", "-")
	cmd.Stderr = warnings
	pipe, err := cmd.StdoutPipe()
	if err := cmp.Or(err, cmd.Start()); err != nil {
		return err
	}
	_, err = io.CopyN(file, pipe, 1)
	for close(started); err == nil; time.Sleep(100 * time.Millisecond) {
		_, err = io.CopyN(file, pipe, 1<<20)
	}
	return errors.Join(cmd.Wait(), unless(errors.Is(err, io.EOF), "copy the archive: %w", err))
}

// checkRestore starts a second installation. Its own host token keeps it from using the hosts of the first.
func (w *world) checkRestore(archive string, moments map[*sandbox][]map[string]string) {
	c := cluster.Prepare(w.t, cluster.Options{Env: append(w.hostSettings(), "PADDOCK_HOST_TOKEN="+strings.Repeat("12", 32), "PADDOCK_START_TIMEOUT=4m")})
	c.Must("restore", archive, "--data-dir", c.DataDir)
	for _, role := range []string{"master", "cubelet"} {
		c.WaitStarted(c.Spawn(role, role))
		defer c.Stop(role)
	}
	for _, id := range hostIDs[1:] {
		w.await("the removal of "+id, func() error { return c.Master.RemoveHost(w.ctx, id, true) })
	}
	c.WaitReady()
	for _, t := range w.tenants {
		c.Must("tenant", "set", t.name, "--max-cpu", "0", "--max-memory", "0")
	}
	for s, allowed := range moments {
		command, _ := catFiles(allowed[0]) // A plain cat ends with its empty input.
		var got string
		w.must("read the restored "+s.id, func() (err error) {
			if _, err = c.Master.ResumeSandbox(w.ctx, client.ResumeRequest{SandboxID: s.id}); err == nil {
				got, err = execute(w.ctx, c.Master, s.id, "", command...)
			}
			return err
		})
		w.check(unless(slices.ContainsFunc(allowed, func(files map[string]string) bool {
			_, want := catFiles(files)
			return got == want
		}), "%q in the restored %s returned %q, which is none of %v", command, s.id, got, allowed))
	}
}
