package rootdir

import (
	"errors"
	"os"
	"path"
	"path/filepath"
	"slices"

	"github.com/paddock-dev/paddock/internal/platform/inroot"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/gpu"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
)

// searched has, for each directory of the driver's files, those that a distribution searches without any setting. The
// first that a template has gets the links, or else the last.
var searched = map[string][]string{
	gpu.LibraryDir: {"usr/lib/x86_64-linux-gnu", "usr/lib/aarch64-linux-gnu", "usr/lib64", "usr/lib"},
	gpu.ProgramDir: {"usr/bin"},
}

// addGPU adds to top what a sandbox with cards needs besides the layer driver. gVisor's file server mounts the host's
// devices at their paths in the root, which it cannot write.
func addGPU(base *os.Root, top, driver string, devices []runtime.Device) error {
	for _, d := range devices {
		if err := mkdirAll(base, top, path.Dir(d.Path)[1:]); err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(top, d.Path), nil, 0o600); err != nil {
			return err
		}
	}
	return linkDriver(base, top, driver)
}

// linkDriver adds links to the files of the layer driver to top. Programs then find them whatever their environment is.
func linkDriver(base *os.Root, top, driver string) error {
	if err := mkdirAll(base, top, gpu.Dir); err != nil {
		return err
	}
	for from, candidates := range searched {
		at := slices.IndexFunc(candidates, func(dir string) bool {
			info, err := base.Stat(dir)
			return err == nil && info.IsDir()
		})
		if at < 0 {
			at = len(candidates) - 1
		}
		dir, err := inroot.Dir(base, candidates[at])
		if err != nil {
			return err
		}
		files, err := os.ReadDir(filepath.Join(driver, from))
		if err := errors.Join(err, mkdirAll(base, top, dir)); err != nil {
			return err
		}
		for _, f := range files {
			if err := os.Symlink(path.Join("/", from, f.Name()), filepath.Join(top, dir, f.Name())); err != nil {
				return err
			}
		}
	}
	return nil
}
