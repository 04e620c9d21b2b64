package sandboxcmd

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/treetar"
)

// uploadTree copies the contents of the directory source to target in the sandbox.
func uploadTree(ctx context.Context, a *cli.App, api *client.Client, source, sandboxID, target string) error {
	root, err := os.OpenRoot(source)
	if err != nil {
		return fault.Wrap(fault.InvalidInput, err, "source")
	}
	defer root.Close()
	out, in := io.Pipe()
	packed := make(chan error, 1)
	skipped := 0
	go func() { // exits when the tree is sent or the pipe is closed
		var err error
		skipped, err = treetar.Pack(ctx, in, root, treetar.PackOptions{})
		in.CloseWithError(err)
		packed <- err
	}()
	err = api.WriteArchive(ctx, sandboxID, target, out)
	out.CloseWithError(err)
	if packErr := <-packed; packErr != nil && !errors.Is(packErr, err) && !errors.Is(packErr, io.ErrClosedPipe) {
		return fault.Wrap(fault.InvalidInput, packErr, "source")
	}
	if skipped > 0 {
		cli.Printf(a.Stderr, "skipped %d sockets, pipes or devices\n", skipped)
	}
	return err
}

// downloadTree copies the contents of source in the sandbox to the directory target. The archive is
// untrusted and cannot write outside target. A new target gets the mode of source, less the umask, and a failure removes it.
func downloadTree(ctx context.Context, a *cli.App, api *client.Client, sandboxID, source, target string, rules downloadRules) error {
	if err := treetar.CheckTarget(target); err != nil {
		return err
	}
	created, err := makeTarget(target)
	if err != nil {
		return targetError(err)
	}
	guard := &treetar.LinkGuard{LeaveOut: !rules.outsideLinks}
	err = receiveTree(ctx, api, sandboxID, source, target, treetar.UnpackOptions{Limits: rules.limits(), Guard: guard, DropSpecialBits: true, ApplyRoot: created})
	if err != nil && created {
		_ = os.RemoveAll(target) // the first error matters more
	} else if guard.LeaveOut {
		listLeftOut(a, target, guard.Outside)
	}
	if limit, ok := errors.AsType[*treetar.LimitError](err); ok {
		return rules.exceeded(source, limit.Entries)
	}
	return err
}

// listLeftOut names the links that a download has left out.
func listLeftOut(a *cli.App, target string, links []treetar.Link) {
	const shown = 100
	for _, link := range links[:min(shown, len(links))] {
		cli.Printf(a.Stderr, "left out: %.200s -> %.200s\n", link.Name, link.Target)
	}
	if len(links) > shown {
		cli.Printf(a.Stderr, "left out: %d more links\n", len(links)-shown)
	}
	if len(links) > 0 {
		a.Warnf("these symbolic links may lead outside %s, to your own files; if you trust the sandbox, --outside-links keeps them", target)
	}
}

// makeTarget is os.MkdirAll, and reports whether it has created dir itself.
func makeTarget(dir string) (created bool, err error) {
	const mode = 0o777 // before umask
	if parent, _ := filepath.Split(strings.TrimRight(filepath.ToSlash(dir), "/")); parent != "" {
		if err := os.MkdirAll(parent, mode); err != nil {
			return false, err
		}
	}
	if os.Mkdir(dir, mode) == nil {
		return true, nil
	}
	return false, os.MkdirAll(dir, mode)
}

func receiveTree(ctx context.Context, api *client.Client, sandboxID, source, target string, o treetar.UnpackOptions) error {
	root, err := os.OpenRoot(target)
	if err != nil {
		return targetError(err)
	}
	defer root.Close()
	out, in := io.Pipe()
	read := make(chan error, 1)
	go func() { // exits when the archive is received or the pipe is closed
		err := api.ReadArchive(ctx, sandboxID, source, in)
		in.CloseWithError(err)
		read <- err
	}()
	err = treetar.Unpack(ctx, root, out, o)
	out.CloseWithError(errors.Join(io.ErrClosedPipe, err))
	if remote := <-read; remote != nil && !errors.Is(remote, io.ErrClosedPipe) {
		return remote
	}
	if err != nil && ctx.Err() != nil {
		return ctx.Err()
	}
	if err != nil && fault.Of(err) == fault.Internal {
		return targetError(err)
	}
	return err
}
