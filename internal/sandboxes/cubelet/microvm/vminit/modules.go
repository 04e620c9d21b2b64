package vminit

import (
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/platform/ignore"
)

// modprobePath is the program that the kernel runs, in init's root, when it needs a module.
const modprobePath = "/modprobe"

func loadModules() error {
	list, err := os.ReadDir(ModulesDir)
	if err != nil {
		return err
	}
	for _, m := range list {
		f, err := os.Open(filepath.Join(ModulesDir, m.Name()))
		if err != nil {
			return err
		}
		if err := errors.Join(unix.FinitModule(int(f.Fd()), "", 0), f.Close()); err != nil {
			return fmt.Errorf("module %s: %w", m.Name(), err)
		}
	}
	return errors.Join(
		os.RemoveAll(ModulesDir), // frees their memory
		os.Symlink(InitPath, modprobePath), ignore.NotExist(set("/proc/sys/kernel/modprobe", modprobePath)),
	)
}

// loadOnDemand loads the modules with a name or alias, after their dependencies.
func loadOnDemand(name string) error {
	aliases, err := os.ReadFile(OnDemandDir + "/modules.alias")
	if err != nil {
		return err
	}
	dependencies, err := os.ReadFile(OnDemandDir + "/modules.dep")
	if err != nil {
		return err
	}
	canonical := func(name string) string { return strings.ReplaceAll(name, "-", "_") }
	name = canonical(name)
	wanted := []string{name}
	for line := range strings.Lines(canonical(string(aliases))) {
		if f := strings.Fields(line); len(f) == 3 { // alias PATTERN MODULE
			if ok, err := path.Match(f[1], name); ok && err == nil {
				wanted = append(wanted, f[2])
			}
		}
	}
	var files []string
	for line := range strings.Lines(string(dependencies)) {
		if module, needs, _ := strings.Cut(line, ".ko:"); slices.Contains(wanted, canonical(module)) {
			files = append(append(files, module+".ko"), strings.Fields(needs)...)
		}
	}
	if len(files) == 0 {
		return fmt.Errorf("there is no module %s", name)
	}
	for _, file := range slices.Backward(files) {
		if state, _ := os.ReadFile("/sys/module/" + canonical(strings.TrimSuffix(file, ".ko")) + "/initstate"); string(state) == "live\n" {
			continue
		}
		if err := loadCompressed(OnDemandDir + "/" + file + ".gz"); err != nil && !errors.Is(err, unix.EEXIST) {
			return fmt.Errorf("module %s: %w", file, err)
		}
	}
	return nil
}

func loadCompressed(file string) error {
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	r, err := gzip.NewReader(f)
	if err != nil {
		return err
	}
	module, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	return unix.InitModule(module, "")
}
