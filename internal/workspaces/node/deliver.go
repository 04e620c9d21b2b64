package node

import (
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/node/journal"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

// freezeTimeout bounds the snapshot and the bundle, which read files that the agent controlled.
const freezeTimeout = 15 * time.Minute

// frozenDelivery is what a delivery uploads. It is in the journal before the first upload, because
// the store keeps the first object that it gets for a key.
type frozenDelivery struct {
	Commit  string           `json:"commit"`
	Bundle  *nodelink.Object `json:"bundle,omitempty"`
	History nodelink.Object  `json:"history"`
	// Exclude are the commits whose history the bundle leaves out.
	Exclude []string `json:"excluded,omitempty"`
	// Attached: the file at attachmentPath describes the bundle's attachment.
	Attached bool `json:"attached,omitempty"`
	// Streamed: the bundle did not fit on the disk, so git produces it again for each upload.
	Streamed bool `json:"streamed,omitempty"`
	// Summary is the last line of the history.
	Summary string `json:"summary,omitempty"`
	// Patches: the line before it is in the file at patchPath.
	Patches bool `json:"patches,omitempty"`
	// Incomplete: the checkout has files that could not be saved.
	Incomplete bool `json:"incomplete,omitempty"`
}

// delivery saves the work and the history of a session.
type delivery struct {
	nodelink.Deliver
	frozenDelivery
	node    *Node
	session *execution
	dir     string // scratch

	// These are set for an autosave.
	live                bool // the agent is running
	dates, earlierDates commitDates
	journalSize         int64 // the history has the records up to this offset
}

func (n *Node) deliver(ctx context.Context, e, session *execution) nodelink.Result {
	d := &delivery{Deliver: *e.input.Deliver, node: n, session: session, dir: n.dirs.scratch(e.id)}
	if e.checking && e.frozen != nil { // the Revision is saved, and the check may have changed the checkout
		d.frozenDelivery = *e.frozen
		result := d.result()
		result.Check = notRun("the Node restarted during the check, perhaps for lack of memory (--memory)")
		return result
	}
	reason, err := d.run(ctx, e)
	if err != nil {
		return nodelink.Result{Reason: reason, Error: explain(err, fault.DeliveryFailed, "deliver the Revision")}
	}
	result := d.result()
	if result.Check = d.check(ctx, e); result.Check != nil { // otherwise a repeated delivery may run it
		n.services.stop()
	}
	return result
}

func (d *delivery) result() nodelink.Result {
	return nodelink.Result{Commit: d.Commit, Bundle: d.Bundle, History: &d.History}
}

// run returns the contract's reason with an error.
func (d *delivery) run(ctx context.Context, e *execution) (reason string, err error) {
	unlock, err := d.lockAfterSession(ctx)
	if err != nil {
		return "session_not_settled", err
	}
	defer unlock()
	if e.frozen != nil {
		d.frozenDelivery = *e.frozen
	} else if reason, err := d.freeze(ctx); err != nil {
		return reason, err
	} else if err := d.node.commit(e.file, journal.Encode(kindFrozen, d.frozenDelivery)); err != nil {
		return "snapshot_failed", err
	}
	var uploads sync.WaitGroup
	var bundleErr error
	route := nodelink.GatewayObject + e.id + "/"
	if d.Bundle != nil {
		uploads.Go(func() {
			bundleErr = d.node.gateway.upload(ctx, route, *d.Bundle, func(w io.Writer) error { return d.writeBundle(ctx, w) })
		})
	}
	err = d.node.gateway.upload(ctx, route, d.History, d.writeHistory)
	uploads.Wait()
	return "upload_failed", errors.Join(bundleErr, err)
}

func (d *delivery) lockAfterSession(ctx context.Context) (unlock func(), err error) {
	if d.session == nil || d.session.input.Session == nil || !d.session.progress().completed {
		return nil, failure(fault.DeliveryFailed, "session %.128q has not ended on this Node", d.SessionID)
	}
	return d.node.lockCheckout(ctx)
}

// freeze takes the snapshot and measures the objects.
func (d *delivery) freeze(ctx context.Context) (reason string, err error) {
	ctx, cancel := context.WithTimeout(ctx, freezeTimeout)
	defer cancel()
	if err := os.Chmod(d.node.dirs.checkout(), 0o755); err != nil { // the agent may have locked itself out
		return "checkout_unavailable", err
	}
	var s snapshot
	d.node.services.whilePaused(func() { s, err = d.snapshot(ctx) }) // git crashes if a file shrinks while it reads
	if err != nil {
		return "snapshot_failed", err
	}
	return d.measureObjects(ctx, s)
}

func (d *delivery) measureObjects(ctx context.Context, s snapshot) (reason string, err error) {
	if d.live {
		if d.journalSize, err = d.session.file.Sync(); err != nil {
			return "history_unavailable", err
		}
	}
	d.Commit, d.Exclude, d.Attached, d.Incomplete = s.commit, s.exclude, s.attachment != nil, s.incomplete
	var sum *summary
	var summarizing sync.WaitGroup
	summarizing.Go(func() { sum = d.summarize(ctx, s) })
	if s.changed {
		err = d.freezeBundle(ctx)
	}
	summarizing.Wait()
	if err != nil {
		return "bundle_failed", err
	}
	if sum != nil {
		sum.PatchBytes = d.freezePatches(sum)
		d.Summary, d.Patches = string(journal.Encode(0, sum).Value)+"\n", sum.PatchBytes > 0
	}
	d.History, err = measure(d.HistoryKey, io.Discard, d.writeHistory)
	return "history_unavailable", err
}

func (d *delivery) bundlePath() string { return filepath.Join(d.dir, "revision.bundle") }

func (d *delivery) freezeBundle(ctx context.Context) error {
	create := func(w io.Writer) error { return d.createBundle(ctx, w) }
	if d.live { // the disk is the agent's, and the reserve is the delivery's
		if err := d.setRef(d.Commit); err != nil {
			return err
		}
		bundle, err := measure(d.BundleKey, io.Discard, create)
		d.Bundle = &bundle
		return err
	}
	if err := d.node.reserve.retry(keepForResults, func() error { return d.setRef(d.Commit) }); err != nil {
		return err
	}
	var bundle nodelink.Object
	file, err := os.OpenFile(d.bundlePath(), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err == nil {
		bundle, err = measure(d.BundleKey, file, create)
		err = errors.Join(err, file.Close())
	}
	if isDiskFull(err) {
		d.node.removeAll(d.bundlePath())
		d.Streamed = true
		bundle, err = measure(d.BundleKey, io.Discard, create)
	}
	d.Bundle = &bundle
	return err
}

// setRef points the Revision's ref in the scratch repository at commit.
func (d *delivery) setRef(commit string) error {
	return os.WriteFile(filepath.Join(d.scratchRepository(d.checkoutStore().Format), "packed-refs"), []byte(commit+" "+d.Ref+"\n"), 0o644)
}

// packingGit uses one thread, with which git writes the same pack each time.
func (d *delivery) packingGit(store objectStore) git {
	return d.scratchGit(store).withConfig("pack.threads=1")
}

func (d *delivery) createBundle(ctx context.Context, w io.Writer) error {
	create := func(w io.Writer) error {
		return d.packingGit(d.checkoutStore()).stream(ctx, nil, w, append([]string{"bundle", "create", "-"}, revisions([]string{d.Ref}, d.Exclude)...)...)
	}
	if d.Attached {
		return d.writeWithAttachment(ctx, w, create)
	}
	return create(w)
}

func (d *delivery) writeBundle(ctx context.Context, w io.Writer) error {
	if d.Streamed || d.live {
		return d.createBundle(ctx, w)
	}
	return copyFileTo(w, d.bundlePath())
}

func (d *delivery) writeHistory(w io.Writer) error {
	buffered := bufio.NewWriterSize(w, 64<<10)
	if err := d.session.writeHistory(buffered, d.journalSize); err != nil {
		return err
	}
	if d.Patches {
		if err := copyFileTo(buffered, d.patchPath()); err != nil {
			return err
		}
	}
	_, _ = buffered.WriteString(d.Summary) // Flush reports a failure
	return buffered.Flush()
}

// measure returns the size and digest of what write produces, and copies it to to.
func measure(key string, to io.Writer, write func(io.Writer) error) (nodelink.Object, error) {
	hash := sha256.New()
	var size counter
	err := write(io.MultiWriter(to, hash, &size))
	return nodelink.Object{Key: key, Size: uint64(size), SHA256: hex.EncodeToString(hash.Sum(nil))}, err
}

type counter uint64

func (c *counter) Write(p []byte) (int, error) {
	*c += counter(len(p))
	return len(p), nil
}
