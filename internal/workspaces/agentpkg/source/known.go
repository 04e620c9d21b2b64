package source

import (
	"archive/tar"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/Masterminds/semver/v3"
	"github.com/klauspost/compress/gzip"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/agentpkg"
)

// Options selects the variant of a known agent.
type Options struct {
	Version  string       // a version number or [Latest]; the default is the pinned one
	Arch     string       // of the hosts, amd64 or arm64; the default is this machine's
	Progress func(string) // called before each download; may be nil
}

// Names returns the names of the known agents, sorted.
func Names() []string { return slices.Sorted(maps.Keys(known)) }

// CheckVersion fails unless version is a version number or [Latest].
func CheckVersion(version string) error {
	if _, err := semver.StrictNewVersion(strings.TrimPrefix(version, "v")); err != nil && version != Latest {
		return fault.New(fault.InvalidInput, "version %.64q must be %s or a whole version number, such as 1.2.3", version, Latest)
	}
	return nil
}

// Known builds the package of a known agent. It downloads the npm packages unless they are in the user's
// cache directory, and verifies their checksums either way.
func Known(ctx context.Context, name string, options Options) (*Package, error) {
	l, version, err := plan(ctx, name, options)
	if err != nil {
		return nil, err
	}
	agent := known[name]
	return build(&agent.manifest, version, func(to io.Writer) error {
		w, err := agentpkg.NewWriter(to, &agent.manifest)
		if err == nil && agent.shell != "" {
			err = w.Add(&tar.Header{Typeflag: tar.TypeReg, Name: shellPath, Mode: 0o755, Size: int64(len(agent.shell))}, strings.NewReader(agent.shell))
		}
		if err != nil {
			return err
		}
		return l.write(ctx, w, options.Progress)
	})
}

// Tarballs returns what [Known] downloads.
func Tarballs(ctx context.Context, name string, options Options) (all []Tarball, _ error) {
	l, _, err := plan(ctx, name, options)
	if err != nil {
		return nil, err
	}
	for _, p := range l.parts {
		all = append(all, p.Tarball)
	}
	return all, nil
}

// plan resolves an agent's version and its packages. The pinned version needs no network.
func plan(ctx context.Context, name string, options Options) (_ *layout, version string, _ error) {
	agent, ok := known[name]
	if !ok {
		return nil, "", fault.New(fault.InvalidInput, "%q is not a known agent: choose %s, or give --dir and a command", name, strings.Join(Names(), " or "))
	}
	arch := cmp.Or(options.Arch, runtime.GOARCH)
	l := &layout{catalog: pinned, arch: map[string]string{"amd64": "x64", "arm64": "arm64"}[arch]}
	if l.arch == "" {
		return nil, "", fault.New(fault.InvalidInput, "architecture %q is not amd64 or arm64", arch)
	}
	root := l.find(pinned, agent.npm, Latest)
	if want := strings.TrimPrefix(options.Version, "v"); options.Version != "" && want != root.Version {
		if err := CheckVersion(options.Version); err != nil {
			return nil, "", err
		}
		l.catalog = registryCatalog(ctx)
		root = l.find(l.catalog, agent.npm, want)
	}
	agent.add(l, root)
	// The agents search with ripgrep, and OpenCode would try to download it.
	l.addProgram(l.find(pinned, "@vscode/ripgrep-linux-ARCH", Latest), "bin/rg", ripgrepPath)
	return l, root.Version, l.err
}

func (l *layout) write(ctx context.Context, w *agentpkg.Writer, progress func(string)) error {
	written := map[string]bool{}
	for _, p := range l.parts {
		f, err := p.Open(ctx, progress)
		if err != nil {
			return err
		}
		err = l.copy(w, p, f, written)
		if _ = f.Close(); err != nil {
			return fmt.Errorf("read %s %s: %w", p.Name, p.Version, err)
		}
	}
	for _, name := range slices.Concat(l.programs, l.required) {
		if !written[name] {
			return unknownLayout("it lacks " + name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(l.links)) {
		if written[name] {
			continue
		}
		if err := w.Add(&tar.Header{Typeflag: tar.TypeSymlink, Name: name, Linkname: l.links[name]}, nil); err != nil {
			return err
		}
	}
	return w.Close()
}

// copy adds a part's regular files, which are all that npm installs.
func (l *layout) copy(w *agentpkg.Writer, p part, npmPackage io.Reader, written map[string]bool) error {
	unzipped, err := gzip.NewReader(npmPackage)
	if err != nil {
		return err
	}
	for archive := tar.NewReader(unzipped); ; {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		_, file, _ := strings.Cut(h.Name, "/")
		if h.Name = p.place(file); h.Typeflag != tar.TypeReg || !filepath.IsLocal(file) || h.Name == "" || written[h.Name] {
			continue
		}
		if written[h.Name] = true; slices.Contains(l.programs, h.Name) {
			h.Mode = 0o755
		}
		if err := w.Add(h, archive); err != nil {
			return err
		}
	}
}
