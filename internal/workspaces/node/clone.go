package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

// maxBundle bounds a downloaded bundle. The disk is usually the lower limit.
const maxBundle = 64 << 30

// checkoutRecord says which clone made the checkout. It is stored with the checkout, so that a
// repeated clone recognizes its own work in a later sandbox.
type checkoutRecord struct {
	nodelink.Clone
	Commit   string   `json:"commit"`
	ID       string   `json:"id,omitempty"` // of an uploaded repository
	Warnings []string `json:"warnings,omitempty"`
}

// repositoryID returns a string that all checkouts of this repository share, and no others.
func (n *Node) repositoryID() (string, error) {
	var record checkoutRecord
	err := readJSON(n.dirs.checkoutRecord(), &record)
	return cmp.Or(record.ID, record.Repository), err
}

// checkoutWarnings describes the submodules and LFS files that the checkout lacks.
func (n *Node) checkoutWarnings() []string {
	var record checkoutRecord
	_ = readJSON(n.dirs.checkoutRecord(), &record) // without a record there are none
	return record.Warnings
}

func (d dirs) checkoutRecord() string { return filepath.Join(d.managed(), "checkout.json") }

func readJSON(path string, v any) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return json.Unmarshal(data, v)
}

func writeJSONFile(path string, v any) error {
	data, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return os.WriteFile(path, data, 0o644)
}

// sourceError is a failure to read the repository, as opposed to one in the sandbox.
type sourceError struct{ error }

func (e sourceError) Unwrap() error { return e.error }

func (n *Node) clone(ctx context.Context, execution string, in nodelink.Clone) nodelink.Result {
	commit, err := n.createCheckout(ctx, execution, in)
	if err != nil && explain(err, fault.CloneFailed, "clone").Code == fault.SandboxDiskFull.Name && !isDirectory(n.dirs.checkout()) && n.discardPreloaded() {
		commit, err = n.createCheckout(ctx, execution, in)
	}
	if err == nil {
		return nodelink.Result{Commit: commit}
	}
	result := nodelink.Result{Reason: "operation_failed", Error: explain(err, fault.CloneFailed, "clone "+in.Repository)}
	switch result.Error.Code {
	case fault.BranchNotFound.Name, fault.RepositoryEmpty.Name:
		result.Reason = "branch_not_found"
	case fault.AlreadyExists.Name:
		result.Reason = "destination_conflict"
	case fault.GitMissing.Name, fault.SandboxDiskFull.Name:
	default:
		if errors.As(err, new(sourceError)) {
			result.Reason = "source_unavailable"
		}
	}
	return result
}

// createCheckout clones beside the checkout's place and renames the result, so that a checkout is
// either complete or absent.
func (n *Node) createCheckout(ctx context.Context, execution string, in nodelink.Clone) (commit string, err error) {
	unlock, err := n.lockCheckout(ctx)
	if err != nil {
		return "", err
	}
	defer unlock()
	if err := n.dirs.createWorkspace(); err != nil {
		return "", err
	}
	checkout := n.dirs.checkout()
	if err := syscall.Rmdir(checkout); err != nil && !errors.Is(err, fs.ErrNotExist) {
		var earlier checkoutRecord
		if readJSON(n.dirs.checkoutRecord(), &earlier) != nil || earlier.Clone != in {
			return "", failure(fault.AlreadyExists, "%s exists and is not a checkout of this repository and branch; use a template without it", checkout)
		}
		return earlier.Commit, nil
	}
	staging := filepath.Join(n.dirs.managed(), "clone")
	defer n.removeAll(staging)
	a := &assembly{node: n, execution: execution, dir: staging, record: checkoutRecord{Clone: in}}
	if err := a.build(ctx); err != nil {
		return "", err
	}
	if err := writeJSONFile(n.dirs.checkoutRecord(), a.record); err != nil {
		return "", err
	}
	if err := os.Rename(staging, checkout); err != nil {
		return "", err
	}
	if err := n.recordClone(ctx); err != nil {
		return "", err
	}
	return a.record.Commit, n.dirs.syncVolume()
}

func shortRef(name string) string {
	return strings.TrimPrefix(strings.TrimPrefix(name, "refs/heads/"), "refs/tags/")
}

// cloneInto clones without writing files. scope is git's option that selects the branches.
func (n *Node) cloneInto(ctx context.Context, dir, source string, in nodelink.Clone, scope string) (commit string, err error) {
	if err := n.user.mkdir(dir); err != nil {
		return "", err
	}
	args := []string{"clone", "--quiet", "--no-checkout", scope}
	if in.Branch != "HEAD" {
		args = append(args, "--branch="+shortRef(in.Branch))
	}
	outside := n.git("/")
	if err = outside.run(ctx, append(args, "--", source, dir)...); err == nil {
		if commit, err = n.git(dir).commit(ctx, "HEAD"); commit != "" || err != nil {
			return commit, err
		}
	} else if !exitedWith(err, 128) || !strings.Contains(err.Error(), "not found in upstream") {
		return "", sourceError{err}
	}
	listing, err := outside.output(ctx, "ls-remote", "--heads", "--", source)
	if err != nil {
		return "", sourceError{err}
	}
	return "", missingBranch(in, listing)
}

// missingBranch explains a clone that found no commit, from the output of ls-remote.
func missingBranch(in nodelink.Clone, listing string) error {
	const shown = 10
	var branches []string
	for line := range strings.Lines(listing) {
		if _, name, ok := strings.Cut(strings.TrimSpace(line), "\trefs/heads/"); ok {
			branches = append(branches, name)
		}
	}
	if len(branches) > shown {
		branches = append(branches[:shown], "...")
	}
	switch {
	case len(branches) == 0 && (!in.Bundle || in.Branch == "HEAD"):
		return failure(fault.RepositoryEmpty, "repository %s has no commits", in.Repository)
	case in.Branch == "HEAD":
		return failure(fault.BranchNotFound, "repository %s has no default branch (branches: %s)", in.Repository, strings.Join(branches, ", "))
	}
	return failure(fault.BranchNotFound, "repository %s has no branch or tag %.256q (branches: %s)", in.Repository, in.Branch, strings.Join(branches, ", "))
}

// withSource calls use with a URL or path from which git can read the Project's repository.
func (n *Node) withSource(ctx context.Context, execution string, bundle bool, use func(source string) error) error {
	if bundle {
		if snapshot := filepath.Join(n.dirs.checkout(), ".git", originSnapshot); isDirectory(snapshot) {
			return use(snapshot) // the checkout has all of the upload
		}
		path, err := n.downloadFile(ctx, execution, "repository.bundle", nodelink.GatewayGit+execution+"/"+nodelink.GitBundle, "")
		defer n.removeAll(path)
		if err != nil {
			return sourceError{err}
		}
		return use(path)
	}
	return n.withRemote(ctx, nodelink.GatewayGit+execution, use)
}

// withRemote calls use with a URL for the repository at a route of the gateway. It calls use again
// if a transfer was cut, and prefers the gateway's error to git's.
func (n *Node) withRemote(ctx context.Context, route string, use func(source string) error) error {
	return retryTransfer(ctx, func() error {
		p, err := n.gateway.listen(ctx, route, true)
		if err != nil {
			return err
		}
		defer p.close()
		if err = use(p.url); err != nil && !isDiskFull(err) && p.firstError() != nil {
			return sourceError{p.firstError()}
		}
		return err
	})
}

// downloadFile stores a body from the gateway in the execution's scratch directory, where the user
// can read it. It returns the file's path even if it fails.
func (n *Node) downloadFile(ctx context.Context, execution, name, route, digest string) (string, error) {
	path := filepath.Join(n.dirs.scratch(execution), name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return path, err
	}
	return path, n.gateway.download(ctx, route, digest, maxBundle, func(body io.Reader) error {
		f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o644)
		if err != nil {
			return err
		}
		_, err = io.Copy(f, body)
		return errors.Join(err, f.Close())
	})
}
