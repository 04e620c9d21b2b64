package cubelet_test

import (
	"errors"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/hostpb"
	"github.com/paddock-dev/paddock/internal/platform/id"
)

// The master deletes a timed-out sandbox whose pauses keep failing, unless they fail with disk_full.
func TestAFullHostDiskCostsNoSandbox(t *testing.T) {
	w := newWorld(t)
	check(t, os.MkdirAll(w.path(), 0o700))
	check(t, unix.Mount("tmpfs", w.path(), "tmpfs", 0, "size=2g"))
	t.Cleanup(func() {
		w.stop()
		check(t, unix.Unmount(w.path(), unix.MNT_DETACH))
	})
	leave := func(free int64) {
		var st unix.Statfs_t
		err := unix.Statfs(w.path(), &st)
		size := int64(st.Blocks-st.Bfree)*st.Bsize + free
		if err := errors.Join(err, unix.Mount("", w.path(), "", unix.MS_REMOUNT, "size="+strconv.FormatInt(size, 10))); err != nil {
			t.Error(err)
		}
	}
	box := w.open().hold().create(request()).GetSandboxId()
	check(t, w.write(box, "/root/mine", []byte("precious")))
	check(t, w.write(box, "/root/pages", []byte(strings.Repeat("x", 4<<20))))
	w.exec(box, "probe", "sparse", "/root/holes", "16")

	type shortage struct {
		name, at string
		free     int64
		memory   bool
	}
	var now atomic.Pointer[shortage]
	reach := func(step string) {
		if c := now.Load(); c.at == step {
			leave(c.free)
		}
	}
	w.cube.ObserveKeeping(box, reach)
	generation := int64(1)
	pause := func(memory bool) error { generation++; return w.pause(box, generation, memory) }
	snapshot := func(memory bool) error {
		_, err := w.host.CreateSnapshot(w.ctx(), &hostpb.CreateSnapshotRequest{SnapshotId: id.New("snap-"), SandboxId: box, WithMemory: memory})
		return fromGRPC(err)
	}
	for _, c := range []struct {
		shortage
		do func(memory bool) error
	}{
		{shortage{"holes reach the reserve", "start", 268 << 20, false}, pause},
		{shortage{"journal", "start", 0, false}, pause},
		{shortage{"layer", "diff", 1 << 20, false}, pause},
		{shortage{"layer of a snapshot", "diff", 1 << 20, false}, snapshot},
		{shortage{"manifest", "diffed", 0, false}, pause},
		{shortage{"start of the memory image", "diffed", 0, true}, pause},
		{shortage{"kernel state", "diffed", 64 << 10, true}, pause},
		{shortage{"memory pages", "diffed", 4 << 20, true}, pause},
	} {
		now.Store(&c.shortage)
		reach("start")
		err := c.do(c.memory)
		if fault.Of(err) != fault.DiskFull {
			t.Errorf("%s: %v, want %v", c.name, err, fault.DiskFull)
		}
		leave(1 << 30)
		if got := w.exec(box, "probe", "cat", "/root/mine"); strings.TrimSpace(got.out) != "precious" {
			t.Fatalf("%s: %+v", c.name, got)
		}
	}
	now.Store(&shortage{})
	check(t, pause(true))
	check(t, w.resume(box, generation+1))
	if got := w.exec(box, "probe", "cat", "/root/mine"); strings.TrimSpace(got.out) != "precious" {
		t.Errorf("once there is room: %+v", got)
	}
	w.delete(box)
	w.mustBeEmpty()
}
