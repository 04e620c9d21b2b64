package dockerapi

import (
	"archive/tar"
	"errors"
	"io"
	"path"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
)

const maxArchiveEntries = 2_000_000 // as in the guest

// topName returns what a path is called in its archive.
func topName(file string) string {
	if name := path.Base(path.Clean("/" + file)); name != "/" && path.Base(file) != "." {
		return name
	}
	return "."
}

// copyArchive copies a tar archive from a sandbox, and stops unless it is one tree with the name top. Docker's clients
// trust the engine's archives, so any other entry could overwrite a file on the user's machine.
func copyArchive(to io.Writer, from io.Reader, top string) error {
	in, out, kinds := tar.NewReader(from), tar.NewWriter(to), map[string]byte{}
	for {
		h, err := in.Next()
		switch {
		case err == io.EOF: //nolint:errorlint // a lost connection may wrap it, and must not pass for the end
			return out.Close()
		case errors.Is(err, tar.ErrHeader), errors.Is(err, tar.ErrInsecurePath):
			return fault.Wrap(fault.RuntimeFailed, err, "the sandbox sent a malformed archive")
		case err != nil:
			return err
		}
		name, target := strings.TrimPrefix(strings.TrimSuffix(h.Name, "/"), "./"), strings.TrimPrefix(h.Linkname, "./")
		_, repeated := kinds[name]
		placed := name == top || name == path.Clean(name) && !path.IsAbs(name) && path.Base(name) != ".." && kinds[path.Dir(name)] == tar.TypeDir
		plain := h.Typeflag == tar.TypeReg || h.Typeflag == tar.TypeDir || h.Typeflag == tar.TypeSymlink
		linked := h.Typeflag == tar.TypeLink && (kinds[target] == tar.TypeReg || kinds[target] == tar.TypeSymlink)
		if repeated || !placed || !plain && !linked || len(kinds) >= maxArchiveEntries {
			return fault.New(fault.RuntimeFailed, "the sandbox sent an archive with the unexpected entry %.200q", h.Name)
		}
		kinds[name] = h.Typeflag
		if err := out.WriteHeader(h); err != nil {
			return fault.Wrap(fault.RuntimeFailed, err, "pass on the archive's entry %.200q", h.Name)
		}
		if _, err := io.Copy(out, in); err != nil { //nolint:gosec // it streams to a client that asked for these files
			return err
		}
	}
}
