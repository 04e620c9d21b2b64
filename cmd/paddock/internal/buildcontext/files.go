package buildcontext

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/moby/patternmatcher/ignorefile"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
	"github.com/paddock-dev/paddock/internal/templates/buildplan"
)

// ReadDockerfile returns the text of a Dockerfile and the ignore patterns that apply to it: those
// of FILE.dockerignore, or else of .dockerignore in dir. An empty file means the Dockerfile or
// Containerfile in dir, and "-" means stdin.
func ReadDockerfile(dir, file string, stdin io.Reader) (text string, ignore []string, err error) {
	var data []byte
	switch file {
	case "-":
		data, err = textfile.ReadAll(stdin, buildplan.MaxDockerfile)
	case "":
		data, file, err = readFirst(filepath.Join(dir, "Dockerfile"), filepath.Join(dir, "dockerfile"), filepath.Join(dir, "Containerfile"))
		if errors.Is(err, fs.ErrNotExist) {
			hint := ""
			if near := textfile.NearMissesOf(filepath.Join(dir, "Dockerfile")); len(near) > 0 {
				hint = ", such as " + filepath.Join(dir, near[0])
			}
			return "", nil, fault.New(fault.InvalidInput, "%s has no Dockerfile; name one with -f%s", dir, hint)
		}
	default:
		data, _, err = readFirst(file)
	}
	if err != nil {
		return "", nil, fault.Wrap(fault.InvalidInput, err, "read the Dockerfile %s", file)
	}
	patterns, name, err := readFirst(file+".dockerignore", filepath.Join(dir, ".dockerignore"))
	if errors.Is(err, fs.ErrNotExist) {
		return string(data), nil, nil
	}
	if err == nil {
		ignore, err = ParseIgnore(patterns)
	}
	if err != nil {
		return "", nil, fault.Wrap(fault.InvalidInput, err, "read %s", name)
	}
	return string(data), ignore, nil
}

// ParseIgnore returns the patterns of a .dockerignore.
func ParseIgnore(text []byte) ([]string, error) {
	// A lone carriage return ends a line too: a pattern that is not understood would send files.
	return ignorefile.ReadAll(bytes.NewReader(bytes.ReplaceAll(text, []byte("\r"), []byte("\n"))))
}

// checkIgnoreName rejects a context with a file that was probably meant as its .dockerignore.
func checkIgnoreName(files Files) error {
	names, _ := files.List(".") // the sources may be readable without it
	for _, name := range names {
		if (name == ".containerignore" || textfile.Resembles(name, ".dockerignore")) && !slices.Contains(names, ".dockerignore") {
			return fault.New(fault.InvalidInput, "%s excludes nothing from the build context; rename it to .dockerignore, or add an empty .dockerignore", name)
		}
	}
	return nil
}

// readFirst returns the first of the files that exists, as UTF-8.
func readFirst(names ...string) (data []byte, name string, err error) {
	for _, name = range names {
		var f *os.File
		if f, err = os.Open(name); err == nil { // the user names the file
			data, err = textfile.ReadAll(f, buildplan.MaxDockerfile)
			return data, name, errors.Join(err, f.Close())
		}
		if !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	return nil, name, err
}
