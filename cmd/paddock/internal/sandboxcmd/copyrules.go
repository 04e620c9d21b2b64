package sandboxcmd

import (
	"fmt"
	"io"
	"math"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/treetar"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// downloadRules are the flags that limit what a download may leave on this machine.
type downloadRules struct {
	maxSize      string
	maxBytes     int64 // the value of maxSize; 0 means no limit
	maxEntries   int   // 0 means no limit
	outsideLinks bool
}

func (r *downloadRules) addFlags(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&r.maxSize, "max-size", "", "fail a download whose files have more than this `SIZE` in all, counting holes: bytes, or with a unit such as 512Mi")
	f.IntVar(&r.maxEntries, "max-entries", 0, "fail a download that has more than `N` files, directories and links")
	f.BoolVar(&r.outsideLinks, "outside-links", false, "keep downloaded symbolic links that point outside the target, through which a program reaches your own files")
}

// parse checks the flags. An upload refuses them, because they would have no effect.
func (r *downloadRules) parse(c *cobra.Command, upload bool) (err error) {
	given := c.Flags().Changed
	for _, name := range []string{"max-size", "max-entries", "outside-links"} {
		if upload && given(name) {
			return fault.New(fault.InvalidInput, "--%s applies only to a copy out of a sandbox", name)
		}
	}
	if given("max-size") {
		if r.maxBytes, err = sandbox.Bytes(r.maxSize, ""); err != nil {
			return fmt.Errorf("--max-size: %w", err)
		}
	}
	if given("max-size") && r.maxBytes <= 0 || given("max-entries") && r.maxEntries <= 0 {
		return fault.New(fault.InvalidInput, "--max-size and --max-entries must be greater than 0; omit a flag for no limit")
	}
	return nil
}

func (r *downloadRules) limits() treetar.Limits {
	limits := treetar.Limits{Bytes: r.maxBytes}
	if r.maxEntries > 0 && r.maxEntries < math.MaxInt {
		limits.Entries = r.maxEntries + 1 // The archive also has an entry for the directory itself.
	}
	return limits
}

// exceeded returns the error for a source that has too many entries, or else too many bytes.
func (r *downloadRules) exceeded(source string, entries bool) error {
	limit, flag := fmt.Sprintf("%d bytes", r.maxBytes), "--max-size"
	if entries {
		limit, flag = fmt.Sprintf("%d entries", r.maxEntries), "--max-entries"
	}
	return &fault.Error{
		Code: fault.ObjectTooLarge, Message: "download of " + source,
		Cause: fmt.Errorf("it has more than %s", limit), Remedy: "raise " + flag + ", or download less",
	}
}

// copyFile copies a single file to w, and stops before the first write that would exceed --max-size.
func (r *downloadRules) copyFile(w io.Writer, file *client.FileDownload, source string) error {
	if r.maxBytes == 0 {
		return file.CopyTo(w)
	}
	bounded := &boundedWriter{to: w, left: r.maxBytes}
	err := file.CopyTo(bounded)
	if bounded.left < 0 {
		return r.exceeded(source, false)
	}
	return err
}

type boundedWriter struct {
	to   io.Writer
	left int64
}

func (b *boundedWriter) Write(p []byte) (int, error) {
	b.left -= int64(len(p))
	if b.left < 0 {
		return 0, fault.ObjectTooLarge
	}
	return b.to.Write(p)
}
