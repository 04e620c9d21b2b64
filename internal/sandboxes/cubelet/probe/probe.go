// Package probe checks that this machine supports sandboxes by trying each feature in temporary namespaces.
// Probes leave nothing behind and modify no shared state.
package probe

import (
	"context"
	"debug/buildinfo"
	"debug/elf"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/child"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/mount"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/firewallcheck"
	"github.com/paddock-dev/paddock/internal/templates/rootfs/ext4"
)

// commandTimeout bounds each program that a probe runs.
const commandTimeout = 10 * time.Second

// ErrTimeout means that a probe did not finish, which says nothing about the
// feature that it looks for.
var ErrTimeout = errors.New("timed out")

// withTimeout runs do with a deadline, and reports a missed one as ErrTimeout.
func withTimeout(ctx context.Context, what string, do func(context.Context) error) error {
	start := time.Now()
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	err := do(ctx)
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("%s %w after %s", what, ErrTimeout, time.Since(start).Round(time.Second))
	}
	return err
}

// inNewNamespaces runs do on a disposable thread in new namespaces, which are destroyed when the thread
// exits.
func inNewNamespaces(flags int, do func() error) error {
	return child.OnDisposableThread(func() error {
		err := unix.Unshare(flags)
		if err == nil && flags&unix.CLONE_NEWNS != 0 {
			err = unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, "")
		}
		if err != nil {
			return fmt.Errorf("new namespaces: %w", err)
		}
		return do()
	})
}

// Namespaces creates each kind of namespace that a sandbox uses.
func Namespaces() error {
	return inNewNamespaces(unix.CLONE_NEWNS|unix.CLONE_NEWNET|unix.CLONE_NEWPID|unix.CLONE_NEWIPC|unix.CLONE_NEWUTS, func() error { return nil })
}

// Veth creates a veth pair.
func Veth() error {
	return inNewNamespaces(unix.CLONE_NEWNET, func() error {
		return netlink.LinkAdd(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "probe0"}, PeerName: "probe1"})
	})
}

// Barrier installs the BPF filters that isolate a sandbox without nftables.
func Barrier() error {
	return inNewNamespaces(unix.CLONE_NEWNET, func() error {
		veth := &netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "probe0"}, PeerName: "probe1"}
		if err := netlink.LinkAdd(veth); err != nil {
			return fmt.Errorf("veth: %w", err)
		}
		return network.InstallBarrier(veth)
	})
}

// Rules installs the sandbox firewall, which requires nft and kernel support for nftables.
func Rules(ctx context.Context) error {
	return withTimeout(ctx, "nft", func(ctx context.Context) error {
		return inNewNamespaces(unix.CLONE_NEWNET, func() error {
			pool := network.New("0000", netip.MustParsePrefix("10.0.0.0/24"))
			defer pool.Stop()
			if err := pool.Open(ctx); err != nil {
				return err
			}
			return pool.TryPolicy(ctx)
		})
	})
}

// Firewall returns the chains of the host that drop the traffic of a pool's
// sandboxes. It only reads.
func Firewall(ctx context.Context, pool *network.Pool) (blocks []firewallcheck.Block, err error) {
	err = withTimeout(ctx, "reading the firewall's rules", func(ctx context.Context) error {
		blocks, err = pool.Blocks(ctx)
		return err
	})
	return blocks, err
}

// Image creates a small temporary ext4 image in dir and mounts it like a template image: from the same
// writer, read-only, through a loop device.
func Image(dir string) (err error) {
	work, err := os.MkdirTemp(dir, ".probe-*")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(work)) }()
	image := filepath.Join(work, "image.ext4")
	if err := writeImage(image); err != nil {
		return err
	}
	return inNewNamespaces(unix.CLONE_NEWNS, func() error {
		table := mount.New(filepath.Join(work, "mounts"))
		if _, err := table.Acquire("image", image); err != nil {
			return err
		}
		return table.Release("image")
	})
}

func writeImage(path string) (err error) {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	w, err := ext4.New(f, ext4.Options{})
	if err != nil {
		return err
	}
	_, err = w.Finish()
	return err
}

// Overlay mounts an overlay filesystem.
func Overlay() error {
	return inNewNamespaces(unix.CLONE_NEWNS, func() error {
		// The tmpfs and its files are private to this thread's mount namespace.
		const dir = "/tmp"
		if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size=1m"); err != nil {
			return fmt.Errorf("tmpfs: %w", err)
		}
		for _, d := range []string{"lower", "upper", "work", "merged"} {
			if err := os.Mkdir(filepath.Join(dir, d), 0o700); err != nil {
				return err
			}
		}
		return unix.Mount("overlay", dir+"/merged", "overlay", 0, "lowerdir="+dir+"/lower,upperdir="+dir+"/upper,workdir="+dir+"/work")
	})
}

// Runtime returns the version of the gVisor runtime at path.
func Runtime(ctx context.Context, path string) (version string, err error) {
	out, err := output(ctx, path, "--version")
	if err != nil {
		return "", err
	}
	first, _, _ := strings.Cut(out, "\n")
	version, ok := strings.CutPrefix(first, "runsc version ")
	if !ok {
		return "", fmt.Errorf("%s --version printed %.80q: it is not runsc", path, first)
	}
	if built, err := buildinfo.ReadFile(path); err == nil && version == unstamped {
		for _, m := range append(built.Deps, &built.Main) {
			if m.Path == gvisor {
				return m.Version, nil
			}
		}
	}
	return version, nil
}

// Runc returns the version of the runc at path, and checks that mke2fs is available to format writable
// layers.
func Runc(ctx context.Context, path string) (version string, err error) {
	out, err := output(ctx, path, "--version")
	if err != nil {
		return "", err
	}
	first, _, _ := strings.Cut(out, "\n")
	version, ok := strings.CutPrefix(first, "runc version ")
	if !ok {
		return "", fmt.Errorf("%s --version printed %.80q: it is not runc", path, first)
	}
	_, err = exec.LookPath("mke2fs")
	return version, err
}

const (
	gvisor    = "gvisor.dev/gvisor"
	unstamped = "VERSION_MISSING" // the version of a runsc built as a Go module
)

// Guest checks that path is usable as the guest: a statically linked executable for this architecture.
func Guest(path string) (err error) {
	f, err := elf.Open(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if machines := map[string]elf.Machine{"amd64": elf.EM_X86_64, "arm64": elf.EM_AARCH64}; f.Machine != machines[runtime.GOARCH] {
		return fmt.Errorf("%s is built for %s, but this machine is %s", path, f.Machine, runtime.GOARCH)
	}
	for _, p := range f.Progs {
		if p.Type == elf.PT_INTERP {
			return fmt.Errorf("%s is dynamically linked, and images may lack its loader: build it with CGO_ENABLED=0", path)
		}
	}
	if info, err := os.Stat(path); err != nil || info.Mode()&0o111 == 0 {
		return errors.Join(err, fmt.Errorf("%s is not executable", path))
	}
	return nil
}

func output(ctx context.Context, name string, args ...string) (string, error) {
	var out []byte
	err := withTimeout(ctx, filepath.Base(name), func(ctx context.Context) (err error) {
		c := exec.CommandContext(ctx, name, args...)
		c.WaitDelay = time.Second
		if out, err = c.CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", filepath.Base(name), err, strings.TrimSpace(string(out)))
		}
		return nil
	})
	return string(out), err
}
