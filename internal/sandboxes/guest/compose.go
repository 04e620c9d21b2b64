package guest

import (
	"errors"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"connectrpc.com/connect"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/localfs"
)

const (
	maxComposeBody    = 1 << 20 // bytes
	maxComposeSources = 10_000  // source files per request
)

// composeRequest is the body of /files/compose, with E2B's field names.
type composeRequest struct {
	SourcePaths []string `json:"source_paths"`
	Destination string   `json:"destination"`
	Username    string   `json:"username"`
}

// compose serves POST /files/compose: it concatenates the sources into the destination and then removes
// them. A failure leaves no partial destination.
func (g *Guest) compose(w http.ResponseWriter, r *http.Request) {
	var m composeRequest
	if err := readJSON(r, "compose", maxComposeBody, &m); err != nil {
		httpError(w, err)
		return
	}
	to, err := g.composeTo(m)
	if err != nil {
		httpError(w, err)
		return
	}
	writeJSON(w, http.StatusOK, uploadResult{Path: validUTF8(to), Name: validUTF8(filepath.Base(to)), Type: "file"})
}

func (g *Guest) composeTo(m composeRequest) (to string, err error) {
	if len(m.SourcePaths) == 0 || len(m.SourcePaths) > maxComposeSources || m.Destination == "" {
		return "", badInput("compose: give a destination and 1 to %d source_paths", maxComposeSources)
	}
	u, err := g.lookupUser(m.Username)
	if err != nil {
		return "", err
	}
	workdir := g.settings.current().workdir
	if to, err = absolute(m.Destination, workdir, u); err != nil {
		return "", err
	}
	var from []string
	for _, source := range m.SourcePaths {
		path, err := absolute(source, workdir, u)
		if err != nil {
			return "", err
		}
		if err := checkSource(path); err != nil { // before the destination's directories are made
			return "", fileError(path, err)
		}
		name, err := physical(path)
		if err != nil {
			return "", fileError(path, err)
		}
		from = append(from, name)
	}
	if info, err := os.Stat(to); err == nil && !info.Mode().IsRegular() {
		return "", badInput("path '%s' is not a regular file", to)
	}
	fill := func(out *os.File) error { return concatenate(out, from) }
	if err := writeFile(to, fileSpec{fill: fill, owner: u, mode: defaultMode}); err != nil {
		return "", fileError(to, err)
	}
	kept, err := localfs.LinkChain(to)
	if err != nil {
		return "", fileError(to, err)
	}
	for _, path := range slices.Compact(slices.Sorted(slices.Values(from))) {
		if slices.Contains(kept, path) {
			continue
		}
		if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
			return "", fileError(path, err)
		}
	}
	return simplify(to), nil
}

func concatenate(out *os.File, from []string) error {
	for _, path := range from {
		if err := appendFile(out, path); err != nil {
			return fileError(path, err)
		}
	}
	return nil
}

func appendFile(out *os.File, path string) error {
	in, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // opening a FIFO would block
	if err != nil {
		return err
	}
	defer in.Close()
	info, err := in.Stat()
	if err == nil {
		err = checkRegular(path, info)
	}
	if err == nil {
		_, err = io.Copy(out, in) // copies in the kernel where possible
	}
	return err
}

func checkSource(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	return checkRegular(path, info)
}

func checkRegular(path string, info fs.FileInfo) error {
	switch {
	case info.IsDir():
		return apiErrorf(connect.CodeInvalidArgument, fault.FileIsDirectory, "path '%s' is a directory", path)
	case !info.Mode().IsRegular():
		return badInput("path '%s' is not a regular file", path)
	}
	return nil
}
