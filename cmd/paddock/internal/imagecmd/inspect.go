// Package imagecmd implements `paddock image`, which builds and inspects ext4 images
// without a server.
package imagecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"
	"uuid"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/templates/rootfs/ext4"
)

// Command returns `paddock image`.
func Command(a *cli.App) *cobra.Command {
	c := &cobra.Command{Use: "image", Short: "Build and inspect ext4 images, without a server"}
	c.AddCommand(buildCommand(a), inspectCommand(a))
	return c
}

type inspectOptions struct {
	file, tree, cat, receipt string
	check                    bool
}

// wholeTree is the value of --tree without a path.
const wholeTree = "/"

func inspectCommand(a *cli.App) *cobra.Command {
	var in inspectOptions
	c := &cobra.Command{
		Use: "inspect FILE [PATH]", Short: "Show or verify the contents of an ext4 image", Args: cli.Args(1, 2),
		Example: `  paddock image inspect base.ext4
  paddock image inspect base.ext4 --tree /etc
  paddock image inspect base.ext4 --cat /etc/os-release
  paddock image inspect base.ext4 --verify base.json -o json`,
		Long: `Show an ext4 image's properties and count its entries. The file is only read: nothing is
mounted, and root is not required.

  --tree             list every entry like ls -l; --tree=PATH lists those at and below PATH
  --cat PATH         write a file's content to standard output
  --verify RECEIPT   check the file system, and every chunk and the whole file against a receipt
  --check            check only the file system: every checksum, bitmap, count and link

Symlinks in PATH are resolved inside the image.`,
		ValidArgsFunction: func(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
			if len(args) > 0 {
				return nil, cobra.ShellCompDirectiveNoFileComp
			}
			return nil, cobra.ShellCompDirectiveDefault
		},
		RunE: func(c *cobra.Command, args []string) error {
			in.file = args[0]
			if n := countChanged(c, "tree", "cat", "verify", "check"); n > 1 {
				return fault.New(fault.InvalidInput, "%d of --tree, --cat, --verify and --check were given: use one at a time", n)
			}
			if len(args) == 2 {
				// A flag with an optional value leaves "--tree PATH" as an argument.
				if in.tree != wholeTree {
					return fault.New(fault.InvalidInput, "%q: a PATH argument requires --tree; usage: %s", args[1], c.UseLine())
				}
				in.tree = args[1]
			}
			return inspect(c.Context(), a, in)
		},
	}
	f := c.Flags()
	f.StringVar(&in.tree, "tree", "", "list the entries at and below `PATH`")
	f.Lookup("tree").NoOptDefVal = wholeTree
	f.StringVar(&in.cat, "cat", "", "write the content of the file at `PATH` to standard output")
	f.StringVar(&in.receipt, "verify", "", "check the file system, and the file's checksums against `RECEIPT`")
	f.BoolVar(&in.check, "check", false, "check the file system's consistency")
	_ = c.MarkFlagFilename("verify", "json") // the flag exists
	return c
}

func countChanged(c *cobra.Command, flags ...string) (n int) {
	for _, f := range flags {
		if c.Flags().Changed(f) {
			n++
		}
	}
	return n
}

func inspect(ctx context.Context, a *cli.App, in inspectOptions) (err error) {
	f, size, err := openImage(in.file)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if in.receipt != "" {
		return verifyImage(ctx, a, in, f, size)
	}
	im, err := ext4.Open(f, size)
	switch {
	case err != nil:
		return fmt.Errorf("%s: %w", in.file, err)
	case in.cat != "":
		err = catFile(ctx, a, im, in.cat)
	case in.tree != "":
		err = listTree(ctx, a, im, in.tree)
	case in.check:
		err = checkImage(ctx, a, im, in.file)
	default:
		err = describeImage(ctx, a, im, in.file)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", in.file, err)
	}
	return nil
}

// openImage opens a file or a device and returns its size.
func openImage(path string) (*os.File, int64, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, 0, fault.Wrap(fault.InvalidInput, err, "image file")
	}
	info, err := f.Stat()
	if err == nil && info.IsDir() {
		err = fmt.Errorf("%s: is a directory", path)
	}
	var size int64
	if err == nil {
		size, err = f.Seek(0, io.SeekEnd) // also works for devices
	}
	if err != nil {
		return nil, 0, errors.Join(fault.Wrap(fault.InvalidInput, err, "image file"), f.Close())
	}
	return f, size, nil
}

// imageInfo is the output of `image inspect`.
type imageInfo struct {
	File        string       `json:"file"`
	SizeBytes   int64        `json:"size_bytes"`
	UUID        string       `json:"uuid"`
	Label       string       `json:"label"`
	MadeAt      time.Time    `json:"made_at"`
	BlockBytes  int64        `json:"block_bytes"`
	Blocks      int64        `json:"blocks"`
	FreeBlocks  int64        `json:"free_blocks"`
	Inodes      int64        `json:"inodes"`
	FreeInodes  int64        `json:"free_inodes"`
	Groups      int64        `json:"groups"`
	GroupBlocks int64        `json:"group_blocks"`
	Features    []string     `json:"features"`
	Entries     entryCounter `json:"entries"`
}

// entryCounter counts directory entries. The bytes of a hard-linked file are counted once.
type entryCounter struct {
	Total       int64 `json:"total"` // without the root
	Files       int64 `json:"files"`
	Directories int64 `json:"directories"`
	Symlinks    int64 `json:"symlinks"`
	Devices     int64 `json:"devices"`
	Others      int64 `json:"others"`     // FIFOs and sockets
	HardLinks   int64 `json:"hard_links"` // names beyond the first of an inode
	FileBytes   int64 `json:"file_bytes"`
	StoredBytes int64 `json:"stored_bytes"` // of files, in whole blocks; less for sparse ones

	seen map[uint32]bool // inodes with several links
}

func (n *entryCounter) add(path string, s ext4.Stat) {
	if path == "" {
		return
	}
	n.Total++
	switch s.Mode & unix.S_IFMT {
	case unix.S_IFREG:
		n.Files++
	case unix.S_IFDIR:
		n.Directories++
	case unix.S_IFLNK:
		n.Symlinks++
	case unix.S_IFCHR, unix.S_IFBLK:
		n.Devices++
	default:
		n.Others++
	}
	if s.Links > 1 && !s.IsDir() {
		if n.seen[s.Inode] {
			n.HardLinks++
			return
		}
		if n.seen == nil {
			n.seen = map[uint32]bool{}
		}
		n.seen[s.Inode] = true
	}
	if s.IsRegular() {
		n.FileBytes += s.Size
		n.StoredBytes += s.Blocks * 512
	}
}

func describeImage(ctx context.Context, a *cli.App, im *ext4.Image, file string) error {
	i := im.Info()
	show := imageInfo{
		File: file, SizeBytes: i.Size, UUID: uuid.UUID(i.UUID).String(), Label: i.Label, MadeAt: i.Created.UTC(), BlockBytes: i.Size / max(i.Blocks, 1),
		Blocks: i.Blocks, FreeBlocks: i.FreeBlocks, Inodes: i.Inodes, FreeInodes: i.FreeInodes, Groups: i.Groups, GroupBlocks: i.GroupBlocks, Features: i.Features,
	}
	err := im.Walk(ctx, func(path string, s ext4.Stat) error {
		show.Entries.add(path, s)
		return nil
	})
	if err != nil {
		return err
	}
	return a.Show(show, func(w io.Writer) { printImage(w, show) })
}

func printImage(w io.Writer, i imageInfo) {
	n := i.Entries
	cli.Printf(w, "file:\t%s\nsize:\t%d bytes (%d MiB)\nuuid:\t%s\nlabel:\t%s\nmade_at:\t%s\n", cli.QuoteIfNeeded(i.File), i.SizeBytes, i.SizeBytes>>20, i.UUID, cli.QuoteIfNeeded(i.Label), i.MadeAt.Format(time.RFC3339))
	cli.Printf(w, "blocks:\t%d of %d bytes, %d free\ninodes:\t%d, %d free\ngroups:\t%d of %d blocks\nfeatures:\t%s\n",
		i.Blocks, i.BlockBytes, i.FreeBlocks, i.Inodes, i.FreeInodes, i.Groups, i.GroupBlocks, strings.Join(i.Features, " "))
	cli.Printf(w, "entries:\t%d: %d files, %d directories, %d symlinks, %d devices, %d others; %d are extra hard links\n", n.Total, n.Files, n.Directories, n.Symlinks, n.Devices, n.Others, n.HardLinks)
	cli.Printf(w, "file_bytes:\t%d, stored in %d\n", n.FileBytes, n.StoredBytes)
}
