package mcpserver

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
)

const (
	encodingText   = "utf-8"
	encodingBase64 = "base64"
	maxWriteBytes  = 4 << 20
	maxPathBytes   = 4096 // as in Linux
)

type pathRef struct {
	sandboxRef
	Path string `json:"path" jsonschema:"path in the sandbox; a relative one starts where commands do"`
}

func (s *server) check(ctx context.Context, in *pathRef) error {
	if in.Path == "" {
		return fault.New(fault.InvalidInput, "path is empty")
	}
	if len(in.Path) > maxPathBytes {
		return fault.New(fault.InvalidInput, "path %.80q...: longer than %d bytes", in.Path, maxPathBytes)
	}
	_, err := s.sandbox(ctx, &in.sandboxRef)
	return err
}

type readInput struct {
	pathRef
	Offset int64 `json:"offset,omitempty" jsonschema:"number of bytes to skip"`
}

type readOutput struct {
	Content    string `json:"content"`
	Encoding   string `json:"encoding" jsonschema:"utf-8 or base64"`
	Truncated  bool   `json:"truncated"`
	NextOffset int64  `json:"next_offset,omitempty" jsonschema:"offset of the rest of the file, if truncated"`
}

func (s *server) readFile(ctx context.Context, in readInput) (readOutput, error) {
	if in.Offset < 0 {
		return readOutput{}, fault.New(fault.InvalidInput, "offset %d: must not be negative", in.Offset)
	}
	if err := s.check(ctx, &in.pathRef); err != nil {
		return readOutput{}, err
	}
	w := &window{skip: in.Offset, limit: s.MaxOutput}
	err := s.api.ReadFile(ctx, in.SandboxID, in.Path, w)
	out := readOutput{Truncated: errors.Is(err, errFull)}
	if err != nil && !out.Truncated {
		return out, err
	}
	data := w.data
	if whole := trimPartialEnd(data); out.Truncated && isText(whole) {
		data = whole
	}
	if isText(data) {
		out.Content, out.Encoding = string(data), encodingText
	} else {
		out.Content, out.Encoding = base64.StdEncoding.EncodeToString(data), encodingBase64
	}
	if out.Truncated {
		out.NextOffset = in.Offset + int64(len(data))
	}
	return out, nil
}

type writeInput struct {
	pathRef
	Content  string `json:"content" jsonschema:"the whole file, at most 4 MiB"`
	Encoding string `json:"encoding,omitempty" jsonschema:"utf-8, the default, or base64 for binary content"`
}

type writeOutput struct {
	Bytes int64 `json:"bytes" jsonschema:"number of bytes written"`
}

func (s *server) writeFile(ctx context.Context, in writeInput) (out writeOutput, err error) {
	data := []byte(in.Content)
	switch in.Encoding {
	case "", encodingText:
	case encodingBase64:
		if data, err = base64.StdEncoding.DecodeString(in.Content); err != nil {
			return out, fault.Wrap(fault.InvalidInput, err, "content")
		}
	default:
		return out, fault.New(fault.InvalidInput, "encoding %q: must be %s or %s", in.Encoding, encodingText, encodingBase64)
	}
	if len(data) > maxWriteBytes {
		return out, &fault.Error{Code: fault.InvalidInput, Message: "content exceeds 4 MiB", Remedy: "write it in parts, and join them with run_command"}
	}
	if err := s.check(ctx, &in.pathRef); err != nil {
		return out, err
	}
	out.Bytes, err = s.api.WriteFile(ctx, in.SandboxID, in.Path, bytes.NewReader(data))
	return out, err
}

// listScript prints each entry of the directory $1 as "TYPE/NAME" and a NUL. It uses only shell
// builtins, so that it works in minimal images.
const listScript = `p=$1
until [ -z "$p" ] || [ -e "$p" ]; do p=${p%/*}; done
[ "$p" = "$1" ] || [ ! -d "$p/" ] || exit 3
[ -d "$1" ] && [ -r "$1" ] && cd -P "$1" || exit 4
for f in .[!.]* ..?* *; do
	if [ -L "./$f" ]; then t=symlink; elif [ -d "./$f" ]; then t=directory; elif [ -f "./$f" ]; then t=file
	elif [ -e "./$f" ]; then t=other; else continue; fi
	printf '%s/%s\0' "$t" "$f"
done`

// The exit codes of listScript.
const (
	exitMissing      = 3
	exitNotDirectory = 4
)

type entry struct {
	Name string `json:"name"`
	Type string `json:"type" jsonschema:"file, directory, symlink or other"`
}

type listOutput struct {
	Entries   []entry `json:"entries"`
	Truncated bool    `json:"truncated" jsonschema:"the directory has more entries; search it with run_command"`
}

// entryOverhead is about what JSON adds to an entry, so that many short names respect the limit too.
const entryOverhead = len(`{"name":"","type":""},`)

func (s *server) listFiles(ctx context.Context, in pathRef) (listOutput, error) {
	if err := s.check(ctx, &in); err != nil {
		return listOutput{}, err
	}
	w := &window{limit: s.MaxOutput}
	exit, err := s.api.Exec(ctx, client.ExecRequest{SandboxID: in.SandboxID, Command: []string{shell, "-c", listScript, "sh", in.Path}}, w, nil)
	out := listOutput{Entries: []entry{}, Truncated: errors.Is(err, errFull)}
	switch {
	case err != nil && !out.Truncated:
		return out, err
	case exit.Code == exitMissing:
		return out, fault.New(fault.FileNotFound, "directory %q", in.Path)
	case exit.Code == exitNotDirectory:
		return out, fault.New(fault.InvalidInput, "path %q: not a readable directory", in.Path)
	case exit.Code != 0 || exit.Signal != "":
		return out, &fault.Error{Code: fault.StateConflict, Message: "the sandbox's shell failed to list " + in.Path, Remedy: "run ls with run_command to see the cause"}
	}
	records := strings.Split(string(w.data), "\x00")
	budget := s.MaxOutput
	for _, record := range records[:len(records)-1] { // the last is empty or incomplete
		if budget -= len(record) + entryOverhead; budget < 0 {
			out.Truncated = true
			break
		}
		kind, name, _ := strings.Cut(record, "/")
		out.Entries = append(out.Entries, entry{Name: name, Type: kind})
	}
	slices.SortFunc(out.Entries, func(a, b entry) int { return strings.Compare(a.Name, b.Name) })
	return out, nil
}
