package cloud

import (
	"context"
	"strings"

	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/store/workspacedb"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// OpenForge returns the login with which to read a repository's issues and pull requests. It is a
// read, so no replay record stores the token.
type OpenForge struct{ Repository, Credential string }

// ForgeLogin is empty if the tenant has no credential for the host.
type ForgeLogin struct {
	Forge string
	Token config.Secret
	AppID string // of a GitHub App, whose private key is then in Token
}

func (OpenForge) access() access { return accessRead }

func (c OpenForge) run(ctx context.Context, t *txn) (none ForgeLogin, _ error) {
	all, err := workspacedb.Credentials.Of(ctx, t.u, t.caller.Tenant)
	if err != nil {
		return none, err
	}
	k, err := workspace.ChooseCredential(all, c.Credential, c.Repository)
	if err != nil && c.Credential == "" { // of several, take the one that `--pr` would use
		if pushing, _ := workspace.ChoosePushCredential(all, "", "", c.Repository); pushing != nil {
			k = pushing
		}
	}
	if k == nil {
		return none, err
	}
	token, err := t.openSecret(ctx, k.Password, credentialPurpose(k))
	return ForgeLogin{Forge: k.Forge, Token: token, AppID: k.AppID}, err
}

// FindBranchRuns finds the tenant's runs behind the pull request of a repository's branch.
type FindBranchRuns struct {
	Repository, Branch string
	Number             int64 // of the pull request, because a name that a user chose may be used again
}

// BranchRuns has the runs of one branch. Either may be nil.
type BranchRuns struct {
	Last    *workspace.Run // the newest that was published, unless it was deleted
	Pending *workspace.Run // a newer one that is still to be published
}

func (FindBranchRuns) access() access { return accessRead }

func (c FindBranchRuns) run(ctx context.Context, t *txn) (found BranchRuns, _ error) {
	runs, err := t.u.RunsOnBranch(ctx, t.caller.Tenant, c.Branch)
	if err != nil {
		return found, err
	}
	for _, r := range runs {
		p, err := workspacedb.Projects.Get(ctx, t.u, r.Project)
		switch {
		case err != nil:
			return found, err
		case repositoryName(p.Repository) != repositoryName(c.Repository):
		case r.Publication.Pending() && !r.Deleted:
			found.Pending = r.Summary()
		case r.Publication.State == workspace.PublicationPublished && (!r.Publication.Named || r.Publication.Number == c.Number):
			if !r.Deleted {
				found.Last = r.Summary()
			}
			return found, nil
		}
	}
	return found, nil
}

// repositoryName is the same for the spellings of one repository's URL.
func repositoryName(url string) string {
	return strings.TrimSuffix(strings.TrimRight(strings.Replace(strings.ToLower(url), ":443/", "/", 1), "/"), ".git")
}
