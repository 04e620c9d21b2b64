package node

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"mime"
	"mime/multipart"
	"net/http"
	"net/url"
	"os"
	"path"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/workspaces/gitsource"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

// lfsBatchBytes ends a batch, so that its links do not expire before they are used.
const lfsBatchBytes = 256 << 20

// fetchLFS downloads the LFS content that the checkout lacks for a commit. What is unavailable
// becomes one of the checkout's warnings.
func (n *Node) fetchLFS(ctx context.Context, execution, commit string) error {
	a := &assembly{node: n, execution: execution, dir: n.dirs.checkout()}
	tree, err := gitsource.ScanTree(n.git(a.dir).bound(ctx), commit)
	if err != nil || len(tree.LFS) == 0 {
		return err
	}
	if err := readJSON(n.dirs.checkoutRecord(), &a.record); err != nil {
		return err
	}
	if a.files, err = openUserTree(a.dir, n.user); err != nil {
		return err
	}
	defer a.files.Close()
	if err := a.downloadLFS(ctx, a.top(), tree); err != nil {
		return err
	}
	return writeJSONFile(n.dirs.checkoutRecord(), a.record)
}

// lfsDownload fills the LFS directory of one repository.
type lfsDownload struct {
	*assembly
	dir, route, server string
	queue              []nodelink.LFSObject
	problems           map[string]string // by OID
}

func (a *assembly) downloadLFS(ctx context.Context, m *member, tree gitsource.Tree) error {
	wanted, err := tree.WantedLFS(a.git(m).bound(ctx), m.Repository)
	if err != nil || len(wanted) == 0 {
		return err
	}
	d := &lfsDownload{assembly: a, dir: m.gitDir + "/lfs/", route: m.route + "/" + nodelink.GitLFS, server: tree.LFSURL, problems: map[string]string{}}
	space := int64(math.MaxInt64)
	if disk := new(unix.Statfs_t); unix.Statfs(a.dir, disk) == nil && disk.Blocks > 0 {
		space = int64(float64(disk.Bavail) * float64(disk.Bsize) * 0.45) // the work tree has a second copy
	}
	for _, f := range wanted {
		switch _, err := a.files.Stat(d.dir + f.Pointer.Path()); {
		case err == nil:
		case f.Size > space:
			return fmt.Errorf("LFS file %s: %w", path.Join(m.Path, f.Path), unix.ENOSPC)
		default:
			space -= f.Size
			d.queue = append(d.queue, nodelink.LFSObject(f.Pointer))
		}
	}
	for len(d.queue) > 0 && err == nil {
		err = retryTransfer(ctx, func() error { return d.nextBatch(ctx) })
	}
	if isDiskFull(err) || ctx.Err() != nil {
		return err
	}
	for _, o := range d.queue {
		d.problems[o.OID] = reasonOf(err)
	}
	missing := map[string][]string{} // by problem
	for _, f := range tree.LFS {
		if problem := d.problems[f.OID]; problem != "" {
			missing[problem] = append(missing[problem], path.Join(m.Path, f.Path))
		}
	}
	for _, problem := range slices.Sorted(maps.Keys(missing)) {
		a.warnf("LFS files are left as pointers (%s): %s.", gitsource.ListPaths(missing[problem]), problem)
	}
	return nil
}

// nextBatch takes objects off the queue as it stores them or learns that they are unavailable.
func (d *lfsDownload) nextBatch(ctx context.Context) error {
	var count int
	for size := int64(0); count < min(len(d.queue), nodelink.MaxLFSBatch) && size < lfsBatchBytes; count++ {
		size += d.queue[count].Size
	}
	body, err := json.Marshal(nodelink.LFSRequest{Server: d.server, Objects: d.queue[:count]})
	if err != nil {
		return err
	}
	response, err := d.node.gateway.do(ctx, gatewayRequest{
		method: http.MethodPost, path: d.route, size: int64(len(body)), body: func() io.ReadCloser { return io.NopCloser(bytes.NewReader(body)) },
	})
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusNotFound && d.record.Bundle {
		return errors.New("the content was not uploaded")
	} else if response.StatusCode != http.StatusOK {
		return rejection(response)
	}
	_, params, err := mime.ParseMediaType(response.Header.Get("Content-Type"))
	if err != nil {
		return err
	}
	parts := multipart.NewReader(response.Body, params["boundary"])
	for _, o := range d.queue[:count] {
		part, err := parts.NextRawPart()
		if err != nil {
			return err
		}
		if problem, _ := url.PathUnescape(part.Header.Get(nodelink.HeaderProblem)); problem != "" {
			d.problems[o.OID] = problem
		} else if err := d.store(gitsource.Pointer(o), part); errors.Is(err, errDigest) {
			d.problems[o.OID] = err.Error()
		} else if err != nil {
			return err
		}
		d.queue = d.queue[1:]
	}
	return nil
}

func (d *lfsDownload) store(p gitsource.Pointer, content io.Reader) error {
	partial := d.dir + p.Path() + "." + rand.Text()
	f, err := d.files.open(partial, os.O_EXCL)
	if err != nil {
		return err
	}
	digest := sha256.New()
	w := bufio.NewWriterSize(io.MultiWriter(f, digest), 256<<10)
	size, err := io.Copy(w, content)
	if err = errors.Join(err, w.Flush(), f.Close()); err == nil && (size != p.Size || hex.EncodeToString(digest.Sum(nil)) != p.OID) {
		err = errDigest
	}
	if err != nil {
		return errors.Join(err, d.files.Remove(partial))
	}
	return d.files.Rename(partial, d.dir+p.Path())
}
