package sandboxcmd

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/platform/localfs"
	"github.com/paddock-dev/paddock/internal/platform/treetar"
)

func copyCommand(a *cli.App) *cobra.Command {
	var user string
	var rules downloadRules
	c := &cobra.Command{
		Use: "cp SOURCE TARGET", Short: "Copy a file or directory to or from a sandbox", Args: cli.Args(2, 2),
		Long: `Copy a file or directory to or from a sandbox. One side is SANDBOX:/path; the other is a local
path, or - for standard input or output. A relative path in the sandbox starts at its working directory.

A directory's contents are copied into the target, which is created if needed; other files there
are kept. Symbolic links below the target are replaced, not followed, except for links to
directories directly under the sandbox's /, such as /lib.

A file is copied into the target if that is an existing directory, or is in the sandbox and ends in
a slash. A new file gets the permission bits of its source; an existing file keeps its own.
Blocks of zeros become holes, so a sparse file stays sparse.

A download leaves out the symbolic links that may lead outside the target, and lists them. Links that
you made yourself are followed on the way to the target.`,
		Example: `  paddock sandbox cp ./src $id:/work
  paddock sandbox cp $id:/etc/passwd .
  paddock sandbox cp $id:/results ./results --max-size 1Gi
  echo hello | paddock sandbox cp - $id:/tmp/hello.txt`,
		RunE: func(c *cobra.Command, args []string) error {
			into, target, in := remotePath(args[1])
			box, source, out := remotePath(args[0])
			if in && out { // A local name may have a colon.
				in, out = strings.HasPrefix(target, "/"), strings.HasPrefix(source, "/")
			}
			if in == out {
				return fault.New(fault.InvalidInput, "exactly one of %q and %q must be SANDBOX:/path", args[0], args[1])
			}
			if in {
				box = into
			}
			if err := rules.parse(c, in); err != nil {
				return err
			}
			err := a.WithSandbox(c.Context(), box, func(api *client.Client, id string) error {
				api = api.FilesAs(user)
				if in {
					if info, err := os.Stat(args[0]); args[0] != "-" && err == nil && info.IsDir() {
						return uploadTree(c.Context(), a, api, args[0], id, target)
					}
					return upload(c.Context(), a, api, args[0], id, target)
				}
				return download(c.Context(), a, api, id, source, args[1], rules)
			})
			if err != nil || isStdout(a, args[1]) {
				return err
			}
			return a.ShowData(map[string]string{"source": args[0], "target": args[1], "result": "copied"})
		},
	}
	c.Flags().StringVarP(&user, "user", "u", "", "user in the sandbox who owns uploaded files, as NAME, UID or UID:GID (default: the user that commands run as)")
	rules.addFlags(c)
	return c
}

// isStdout reports whether a target is standard output, which then must hold only the file.
func isStdout(a *cli.App, target string) bool {
	out, ok := a.Stdout.(*os.File)
	if !ok || target == "-" {
		return target == "-"
	}
	outInfo, outErr := out.Stat()
	info, err := os.Stat(target)
	return outErr == nil && err == nil && os.SameFile(outInfo, info)
}

// remotePath parses SANDBOX:PATH. On Windows, C:/path is local.
func remotePath(s string) (id, path string, ok bool) {
	id, path, ok = strings.Cut(s, ":")
	return id, path, ok && id != "" && path != "" && !strings.Contains(id, "/") && filepath.VolumeName(s) == ""
}

// upload sends a file, or standard input, into a sandbox.
func upload(ctx context.Context, a *cli.App, api *client.Client, source, sandboxID, target string) error {
	in := io.NopCloser(a.Stdin)
	var o client.FileOptions
	if source != "-" {
		f, err := os.Open(source)
		if err != nil {
			return fault.Wrap(fault.InvalidInput, err, "source")
		}
		in = f
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
			o.Mode = new(localfs.Mode(info).Perm())
		}
		if name := filepath.Base(source); strings.HasSuffix(target, "/") {
			target += name
		} else if utf8.ValidString(name) { // the master rejects an invalid name even when it does not need it
			o.Name = name
		}
	}
	defer in.Close()
	local := &cli.WatchedReader{From: in}
	resp, err := api.WriteFileWithOptions(ctx, sandboxID, target, local, o)
	if localErr := local.Failure(); localErr != nil {
		return fault.Wrap(fault.InvalidInput, localErr, "source")
	}
	if err == nil && o.Mode != nil && *o.Mode != 0o644 && !resp.ModeSupported {
		cli.Printf(a.Stderr, "warning: the file was copied without its mode %04o: the sandbox's guest is too old to set it; use chmod in the sandbox\n", *o.Mode)
	}
	return err
}

// download copies a file or a directory out of a sandbox.
func download(ctx context.Context, a *cli.App, api *client.Client, sandboxID, source, target string, rules downloadRules) error {
	file, err := api.OpenFile(ctx, sandboxID, source)
	if errors.Is(err, fault.FileIsDirectory) && target != "-" {
		return downloadTree(ctx, a, api, sandboxID, source, target, rules)
	}
	if err != nil {
		return err
	}
	defer file.Close()
	fill := func(w io.Writer) error { return rules.copyFile(w, file, source) }
	if target == "-" {
		return fill(a.Stdout)
	}
	if info, err := os.Stat(target); err == nil && info.IsDir() {
		target = strings.TrimSuffix(target, "/") + "/" + filepath.Base(source)
	}
	return saveFile(target, file.Mode, fill)
}

// saveFile writes a file atomically, through a temporary file in the same directory. It follows a
// symlink, unless that is dangling or an earlier download has marked it. It preserves an existing file's
// mode, and writes directly to a pipe or device. A new file gets mode, unless that is nil.
func saveFile(path string, mode *fs.FileMode, fill func(io.Writer) error) error {
	if err := treetar.CheckTarget(path); err != nil {
		return err
	}
	switch info, err := os.Stat(path); {
	case err == nil && info.IsDir():
		return fault.New(fault.InvalidInput, "target %q is a directory: name a file in it", path)
	case err == nil && !info.Mode().IsRegular():
		return writeFile(path, os.O_WRONLY, 0, fill)
	case err == nil:
		mode = new(info.Mode().Perm())
	case errors.Is(err, fs.ErrNotExist) && strings.HasSuffix(path, "/"):
		return fault.New(fault.InvalidInput, "the target directory %q does not exist: create it first", path)
	}
	names, err := localfs.LinkChain(path)
	if err != nil {
		return targetError(err)
	}
	if _, err := os.Stat(path); len(names) > 1 && err != nil { // an earlier download may have left the link
		return fault.New(fault.InvalidInput, "target %q is a symbolic link to a missing file: remove the link, or name that file", path)
	}
	path = names[len(names)-1]
	initial := fs.FileMode(0o666) // before umask
	if mode != nil {
		initial = 0o600 // a private file is never readable by others
	}
	part := filepath.Join(filepath.Dir(path), id.New(".paddock-cp-"))
	err = writeFile(part, os.O_WRONLY|os.O_CREATE|os.O_EXCL, initial, fill)
	if err == nil && mode != nil {
		err = targetError(os.Chmod(part, *mode))
	}
	if err == nil {
		err = targetError(os.Rename(part, path))
	}
	if err != nil {
		return errors.Join(err, ignore.NotExist(os.Remove(part)))
	}
	return nil
}

// writeFile fills a pipe or a device, or with os.O_CREATE a new file, in which blocks of zeros become holes.
func writeFile(path string, flag int, mode fs.FileMode, fill func(io.Writer) error) error {
	f, err := os.OpenFile(path, flag, mode)
	if err != nil {
		return targetError(err)
	}
	local, sparse := &localWriter{to: f}, &localfs.SparseWriter{File: f}
	if flag&os.O_CREATE != 0 {
		local.to = sparse
	}
	err = fill(local)
	if err == nil && local.err == nil {
		local.err = sparse.Finish()
	}
	if closeErr := f.Close(); local.err == nil {
		local.err = closeErr
	}
	if local.err != nil {
		return targetError(local.err)
	}
	return err
}

// targetError adds a fault code to a local file system error.
func targetError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT):
		return fault.Wrap(fault.DiskFull, err, "target")
	}
	return fault.Wrap(fault.InvalidInput, err, "target")
}

// localWriter records a local I/O error, which the client would otherwise report as a connection
// error.
type localWriter struct {
	to  io.Writer
	err error
}

func (l *localWriter) Write(p []byte) (int, error) {
	n, err := l.to.Write(p)
	l.err = err
	return n, err
}
