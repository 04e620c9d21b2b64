package gpu

import (
	"debug/elf"
	"errors"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	cdi "tags.cncf.io/container-device-interface/specs-go"

	"github.com/paddock-dev/paddock/internal/platform/ignore"
)

// The driver's files have these directories in a sandbox. NVIDIA's images already search them.
const (
	Dir        = "usr/local/nvidia"
	LibraryDir = Dir + "/lib64"
	ProgramDir = Dir + "/bin"
)

// Install copies the driver's libraries and programs below dir, unless they are there, and removes those of other
// versions. It returns a layer for the roots of sandboxes. Unlike a mount for each file, a layer adds no time to a start.
func (inv *Inventory) Install(dir string) (layer string, _ error) {
	layer = filepath.Join(dir, "driver-"+filepath.Base(inv.Driver))
	others, _ := filepath.Glob(filepath.Join(dir, "*")) // The pattern is valid.
	if slices.Contains(others, layer) {
		return layer, nil
	}
	draft := filepath.Join(dir, "draft")
	libraries, programs := filepath.Join(draft, LibraryDir), filepath.Join(draft, ProgramDir)
	if err := errors.Join(os.RemoveAll(dir), os.MkdirAll(libraries, 0o755), os.MkdirAll(programs, 0o755)); err != nil {
		return "", err
	}
	err := errors.Join(os.Chmod(libraries, 0o755), os.Chmod(programs, 0o755), inv.copyFiles(libraries, programs))
	if err == nil {
		err = os.Rename(draft, layer)
	}
	if err != nil {
		return "", errors.Join(err, os.RemoveAll(draft))
	}
	return layer, nil
}

func (inv *Inventory) copyFiles(libraries, programs string) error {
	links := linksOf(inv.edits.Hooks)
	for _, m := range inv.edits.Mounts {
		if m == nil {
			continue
		}
		var err error
		name := path.Base(m.ContainerPath)
		if strings.HasSuffix(path.Dir(m.ContainerPath), "bin") {
			err = copyFile(m.HostPath, filepath.Join(programs, name))
		} else if soname, ok := libraryName(m.HostPath); ok {
			links[soname] = name // ldconfig would make this link.
			err = copyFile(m.HostPath, filepath.Join(libraries, name))
		}
		if err != nil {
			return err
		}
	}
	for link, target := range links {
		_, isLink := links[target]
		if _, err := os.Lstat(filepath.Join(libraries, target)); err != nil && !isLink {
			continue
		}
		if err := ignore.Error(os.Symlink(target, filepath.Join(libraries, link)), os.ErrExist); err != nil {
			return err
		}
	}
	return nil
}

// libraryName returns the name under which programs load a file, if that is a 64-bit library. The specification also
// lists sockets, firmware, settings for graphics and 32-bit libraries.
func libraryName(file string) (soname string, ok bool) {
	if !strings.Contains(filepath.Base(file), ".so") {
		return "", false
	}
	f, err := elf.Open(file)
	if err != nil {
		return filepath.Base(file), errors.Is(err, os.ErrNotExist) // The copy then reports the outdated specification.
	}
	defer f.Close()
	names, _ := f.DynString(elf.DT_SONAME) // A library need not have one.
	return filepath.Base(append(names, file)[0]), f.Class == elf.ELFCLASS64
}

// linksOf returns the targets of the links that hooks would create, by the names of those links.
func linksOf(hooks []*cdi.Hook) map[string]string {
	links := map[string]string{}
	for _, h := range hooks {
		if h == nil || !slices.Contains(h.Args, "create-symlinks") {
			continue
		}
		for _, arg := range h.Args {
			if target, link, ok := strings.Cut(arg, "::"); ok {
				links[path.Base(link)] = path.Base(target)
			}
		}
	}
	return links
}

// copyFile gives each copy the same time, so that it looks unchanged to memory that another host has saved.
func copyFile(from, to string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.Create(to)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Chmod(0o755), os.Chtimes(to, time.Time{}, time.Unix(0, 0)), out.Sync(), out.Close())
}
