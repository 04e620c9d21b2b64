package cubelet_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// procStatus returns a field of /proc/self/status as seen in a sandbox.
func (f *fixture) procStatus(id, field string) string {
	f.t.Helper()
	got := f.exec(id, "probe", "cat", "/proc/self/status")
	for line := range strings.Lines(got.out) {
		if rest, ok := strings.CutPrefix(line, field+":"); ok {
			return strings.TrimSpace(rest)
		}
	}
	f.t.Fatalf("no %s in %q", field, got.out)
	return ""
}

func mask(t *testing.T, names ...string) string {
	t.Helper()
	var m uint64
	for _, name := range names {
		n, ok := sandbox.CapabilityNumber(name)
		if !ok {
			t.Fatal(name)
		}
		m |= 1 << n
	}
	return fmt.Sprintf("%016x", m)
}

// Programs get the requested capabilities, for any user, within the operator's allowlist. A read-only root
// rejects writes.
func TestPrivileges(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.cfg.Cubelet.CapabilitiesAllowed = []string{"CAP_NET_ADMIN"}
	f.open().withImage()
	defaults := request()
	f.create(defaults)
	if got := f.procStatus(defaults.GetSandboxId(), "CapBnd"); got != mask(t, sandbox.DefaultCapabilities()...) {
		t.Errorf("the default bounding set is %s", got)
	}
	r := request()
	r.Privileges = &hostpb.Privileges{SetCapabilities: true, Capabilities: []string{"CAP_CHOWN", "net_admin"}, NoNewPrivs: true, ReadOnlyRoot: true}
	f.create(r)
	sandboxID := r.GetSandboxId()
	if got, want := f.procStatus(sandboxID, "CapEff"), mask(t, "CAP_CHOWN", "CAP_NET_ADMIN"); got != want {
		t.Errorf("root has %s, want %s", got, want)
	}
	if got, want := f.procStatus(sandboxID, "CapBnd"), mask(t, "CAP_CHOWN", "CAP_NET_ADMIN"); got != want {
		t.Errorf("root's bounding set is %s, want %s", got, want)
	}
	for path, writable := range map[string]bool{"/tmp/x": true, "/run/x": true, "/root/x": false, "/etc/x": false, "/x": false} {
		if got := f.exec(sandboxID, "probe", "fill", path, "1"); (got.code == 0) != writable {
			t.Errorf("%s: %+v, can be written: %v", path, got, writable)
		}
	}
	none := request()
	none.Privileges, none.User = &hostpb.Privileges{SetCapabilities: true}, "1000:1000"
	f.create(none)
	if got := f.exec(none.GetSandboxId(), "probe", "where"); got.code != 0 || !strings.Contains(got.out, " 1000") {
		t.Errorf("as its user: %+v", got)
	}
	if got := f.procStatus(none.GetSandboxId(), "CapBnd"); got != mask(t) {
		t.Errorf("with no capabilities the bounding set is %s", got)
	}
	for _, bad := range []struct {
		name string
		code *fault.Code
	}{{"CAP_SYS_ADMIN", fault.CapabilityDenied}, {"CAP_NONE", fault.InvalidInput}} {
		r := request()
		r.Privileges = &hostpb.Privileges{SetCapabilities: true, Capabilities: []string{bad.name}}
		if _, err := f.host.CreateSandbox(f.ctx(), r); fault.Of(serve.FromGRPC(err)) != bad.code {
			t.Errorf("%s: %v", bad.name, err)
		}
	}
}

// Host directories can be mounted only as the operator allows, and symlinks cannot escape them. Deleting
// the sandbox leaves their contents intact.
func TestHostMounts(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	dir := t.TempDir()
	for _, sub := range []string{"data/in", "scratch/a", "secret", "data/mounted"} {
		check(t, os.MkdirAll(filepath.Join(dir, sub), 0o777))
	}
	check(t, os.WriteFile(filepath.Join(dir, "secret/key"), []byte("secret"), 0o644))
	check(t, os.WriteFile(filepath.Join(dir, "data/in/file"), []byte("given"), 0o644))
	check(t, os.Symlink(filepath.Join(dir, "secret"), filepath.Join(dir, "scratch/link")))
	check(t, os.Symlink("../secret", filepath.Join(dir, "scratch/a/up")))
	check(t, unix.Mount("tmpfs", filepath.Join(dir, "data/mounted"), "tmpfs", 0, ""))
	t.Cleanup(func() { check(t, unix.Unmount(filepath.Join(dir, "data/mounted"), 0)) })
	check(t, os.WriteFile(filepath.Join(dir, "data/mounted/other"), nil, 0o644))
	data, scratch := filepath.Join(dir, "data"), filepath.Join(dir, "scratch")
	f.cfg.Cubelet.OnStop = "keep"
	f.cfg.Cubelet.HostMounts = []string{data + ":ro", scratch + ":rw"}
	f.open().withImage()
	r := request()
	r.Mounts = []*hostpb.HostMount{{Source: data, Target: "/data", ReadOnly: true}, {Source: scratch + "/a", Target: "/mnt/scratch"}}
	f.create(r)
	sandboxID := r.GetSandboxId()
	if got := f.exec(sandboxID, "probe", "cat", "/data/in/file"); got.out != "given" {
		t.Errorf("reading the mount: %+v", got)
	}
	if got := f.exec(sandboxID, "probe", "list", "/data/mounted"); got.code != 0 || strings.TrimSpace(got.out) != "" {
		t.Errorf("a submount is visible: %+v", got)
	}
	if got := f.exec(sandboxID, "probe", "fill", "/data/in/new", "1"); got.code == 0 {
		t.Error("the read-only mount is writable")
	}
	if got := f.exec(sandboxID, "probe", "fill", "/mnt/scratch/new", "1"); got.code != 0 {
		t.Errorf("writing to the read-write mount: %+v", got)
	}
	if got := f.exec(sandboxID, "probe", "cat", "/mnt/scratch/up/key"); got.code == 0 {
		t.Errorf("a symlink escapes the mount: %+v", got)
	}
	// The mounts survive a resume and a cubelet restart.
	check(t, f.pause(sandboxID, 2, true))
	check(t, f.resume(sandboxID, 3))
	f.stop()
	f.open()
	if got := f.exec(sandboxID, "probe", "list", "/mnt/scratch"); !strings.Contains(got.out, "new") {
		t.Errorf("after a resume and a restart: %+v", got)
	}
	for _, m := range []*hostpb.HostMount{
		{Source: filepath.Join(dir, "secret"), Target: "/x", ReadOnly: true},
		{Source: data, Target: "/x"},
		{Source: data + "-more", Target: "/x", ReadOnly: true},
		{Source: data + "/../secret", Target: "/x", ReadOnly: true},
		{Source: scratch + "/link", Target: "/x"},
		{Source: scratch + "/a/up", Target: "/x"},
		{Source: scratch + "/none", Target: "/x"},
		{Source: data + "/in/file", Target: "/x", ReadOnly: true},
		{Source: "", Target: "/x", ReadOnly: true},
	} {
		r := request()
		r.Mounts = []*hostpb.HostMount{m}
		if _, err := f.host.CreateSandbox(f.ctx(), r); fault.Of(serve.FromGRPC(err)) != fault.MountDenied {
			t.Errorf("%s: %v", m.GetSource(), err)
		}
	}
	for _, target := range []string{"", "/", "x", "/proc", "/dev/x", "/sys/../proc/1", "/.paddock/x"} {
		r := request()
		r.Mounts = []*hostpb.HostMount{{Source: data, Target: target, ReadOnly: true}}
		if _, err := f.host.CreateSandbox(f.ctx(), r); fault.Of(serve.FromGRPC(err)) != fault.InvalidInput {
			t.Errorf("at %q: %v", target, err)
		}
	}
	f.delete(sandboxID)
	for _, file := range []string{"data/in/file", "scratch/a/new", "secret/key", "data/mounted/other"} {
		if _, err := os.Stat(filepath.Join(dir, file)); err != nil {
			t.Errorf("the delete removed a host file: %v", err)
		}
	}
}

func TestHostMountsKeepTheHostsRestrictions(t *testing.T) {
	t.Parallel()
	f, dir := newFixture(t), t.TempDir()
	check(t, os.WriteFile(filepath.Join(dir, "script"), []byte("#!/bin/probe echo\n"), 0o755))
	check(t, unix.Mount(dir, dir, "", unix.MS_BIND, ""))
	t.Cleanup(func() { check(t, unix.Unmount(dir, unix.MNT_DETACH)) })
	f.cfg.Cubelet.HostMounts = []string{dir + ":rw"}
	f.open().withImage()
	for _, flags := range []uintptr{0, unix.MS_NOEXEC | unix.MS_RDONLY} {
		check(t, unix.Mount("", dir, "", unix.MS_BIND|unix.MS_REMOUNT|flags, ""))
		for _, driver := range containerDrivers {
			r := requestOn(driver)
			r.Mounts = []*hostpb.HostMount{{Source: dir, Target: "/data"}}
			id := f.create(r).GetSandboxId()
			for _, args := range [][]string{{"/data/script"}, {"probe", "fill", "/data/new", "1"}} {
				got, err := f.run(&hostpb.ExecStart{SandboxId: id, Command: args}, nil)
				if worked := err == nil && got.code == 0; worked != (flags == 0) {
					t.Errorf("%s, flags %#x, %v: %+v, %v", driver, flags, args, got, err)
				}
			}
			f.delete(id)
		}
	}
}

func TestPrivilegesAcrossPause(t *testing.T) {
	t.Parallel()
	newFixture(t).mustKeepPrivilegesAcrossPause()
}

func (f *fixture) mustKeepPrivilegesAcrossPause() {
	f.cfg.Cubelet.CapabilitiesAllowed = []string{"CAP_SYS_ADMIN"}
	f.open().withImage()
	for _, readOnly := range []bool{false, true} {
		r := request()
		r.Privileges = &hostpb.Privileges{SetCapabilities: true, Capabilities: []string{"CAP_SYS_ADMIN"}, ReadOnlyRoot: readOnly}
		r.Privileges.Tmpfs, r.Privileges.MaxProcesses = map[string]string{"/scratch": "size=64k"}, 100
		id := f.create(r).GetSandboxId()
		if err := errors.Join(f.pause(id, 2, true), f.resume(id, 3)); err != nil {
			f.t.Errorf("read-only %v: %v", readOnly, err)
		} else if small, large := f.write(id, "/scratch/small", []byte("x")), f.write(id, "/scratch/large", []byte(strings.Repeat("x", 1<<17))); small != nil || large == nil {
			f.t.Errorf("read-only %v: writing to the tmpfs: %v; beyond its size: %v", readOnly, small, large)
		} else if got := f.procStatus(id, "CapEff"); got != mask(f.t, "CAP_SYS_ADMIN") {
			f.t.Errorf("read-only %v: the capabilities after a resume are %s", readOnly, got)
		} else if root, tmp := f.write(id, "/root/x", nil), f.write(id, "/tmp/x", nil); (root != nil) != readOnly || tmp != nil {
			f.t.Errorf("read-only %v: writing /root: %v; /tmp: %v", readOnly, root, tmp)
		}
		f.delete(id)
	}
}
