package node

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/paddock-dev/paddock/internal/nodelink"
)

var errBaseUnavailable = errors.New("the repository no longer has the commit that the Revision is based on")

// restore moves the checkout's branch to the final commit of a prior Revision.
func (n *Node) restore(ctx context.Context, execution string, prior nodelink.Prior) error {
	g := n.git(n.dirs.checkout())
	needed, bundle := []string{prior.FinalCommit}, ""
	if prior.Bundle != nil {
		var err error
		bundle, err = n.downloadFile(ctx, execution, "prior.bundle", nodelink.GatewayObject+execution+"/"+prior.Bundle.Key, prior.Bundle.SHA256)
		defer n.removeAll(bundle)
		if err != nil {
			return err
		}
		if needed, err = prerequisites(bundle, prior.FinalCommit); err != nil {
			return err
		}
	}
	if err := n.fetchMissing(ctx, g, execution, needed); err != nil {
		return err
	}
	if bundle != "" {
		if err := g.run(ctx, "bundle", "unbundle", bundle); err != nil {
			return err
		}
	}
	return g.run(ctx, "reset", "--quiet", "--hard", prior.FinalCommit)
}

// prerequisites returns the commits that a Revision's bundle builds on, and checks that its only
// head is final.
func prerequisites(path, final string) ([]string, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var needed, heads []string
	for lines := bufio.NewReader(io.LimitReader(f, maxGitOutput)); ; {
		line, err := lines.ReadString('\n')
		if err != nil {
			return nil, fmt.Errorf("read the bundle's header: %w", err)
		}
		if line == "\n" {
			break
		}
		id, _, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		if isCommit(id) {
			heads = append(heads, id)
		} else if id, ok := strings.CutPrefix(id, "-"); ok && isCommit(id) {
			needed = append(needed, id)
		}
	}
	if len(heads) != 1 || heads[0] != final {
		return nil, fmt.Errorf("the bundle does not have commit %s as its only head", final)
	}
	return needed, nil
}

// fetchMissing fetches the commits that the checkout lacks, such as those of another branch.
func (n *Node) fetchMissing(ctx context.Context, g git, execution string, commits []string) error {
	missing, err := missingCommits(ctx, g, commits)
	if err != nil || len(missing) == 0 {
		return err
	}
	var origin checkoutRecord
	if err := readJSON(n.dirs.checkoutRecord(), &origin); err != nil {
		return err
	}
	err = n.withSource(ctx, execution, origin.Bundle, func(source string) error {
		fetch := []string{"fetch", "--quiet", "--no-tags", "--no-recurse-submodules", "--", source}
		if !origin.Bundle && g.run(ctx, append(fetch, missing...)...) == nil {
			return nil
		}
		// Not every source serves a commit by its id.
		return g.run(ctx, append(fetch, "+refs/heads/*:refs/remotes/origin/*")...)
	})
	if err != nil {
		return err
	}
	if missing, err = missingCommits(ctx, g, missing); len(missing) > 0 {
		return fmt.Errorf("%w: %s", errBaseUnavailable, missing[0])
	}
	return err
}

func missingCommits(ctx context.Context, g git, commits []string) (missing []string, err error) {
	for _, id := range commits {
		found, err := g.commit(ctx, id)
		if err != nil {
			return nil, err
		}
		if found == "" {
			missing = append(missing, id)
		}
	}
	return missing, nil
}
