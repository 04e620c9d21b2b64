package cloud

import (
	"cmp"
	"context"
	"fmt"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/store/workspacedb"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// maxLineage bounds the earlier runs that publishing reads.
const maxLineage = 200

// PublishRun starts the publication of a run's Revision; see workspace.Aggregate.Publish.
type PublishRun struct {
	Run                       workspace.RunID
	Credential                string
	AllowCIChanges, NewBranch bool
	Branch                    string `json:",omitzero"`
	AllowConfidential         bool   `json:",omitzero"`
}

func (PublishRun) access() access { return accessWrite }

func (c PublishRun) run(ctx context.Context, t *txn) (*workspace.Run, error) {
	a, err := t.run(ctx, c.Run)
	if err != nil {
		return nil, err
	}
	r := a.Run
	if p := r.Publication; p != nil && p.State != workspace.PublicationFailed {
		if c.Branch != "" && c.Branch != p.Branch {
			return nil, &fault.Error{
				Code: fault.StateConflict, Message: fmt.Sprintf("the publication of run %s is already %s on branch %s", r.ID, p.State, p.Branch),
				Remedy: fmt.Sprintf("to open another pull request, use `paddock run --resume %s --pr --pr-branch NAME`", r.ID),
			}
		}
		return r.Summary(), nil
	}
	if err := r.CheckPublishable(); err != nil {
		return nil, err
	}
	project, err := workspacedb.Projects.Get(ctx, t.u, r.Project)
	if err != nil {
		return nil, err
	}
	credential, err := t.pushCredential(ctx, r.Tenant, c.Credential, cmp.Or(r.Options.Credential, project.CredentialRef), project.Repository)
	if err != nil {
		return nil, err
	}
	earlier, err := t.lineage(ctx, r)
	if err != nil {
		return nil, err
	}
	o := workspace.PublishOptions{AllowCIChanges: c.AllowCIChanges, Branch: c.Branch, AllowConfidential: c.AllowConfidential}
	if err := o.Check(r, earlier); err != nil {
		return nil, err
	}
	a.Publish(earlier, credential.Name, o, c.NewBranch)
	return r.Summary(), nil
}

// chooseCommitter sets the task's committer from the credentials.
func (c *StartRun) chooseCommitter(ctx context.Context, t *txn) error {
	all, err := workspacedb.Credentials.Of(ctx, t.u, t.caller.Tenant)
	c.Committer = workspace.ChooseCommitter(all, c.Credential, c.Repository)
	return err
}

func (t *txn) pushCredential(ctx context.Context, tenant workspace.TenantID, name, preferred, repository string) (*workspace.Credential, error) {
	all, err := workspacedb.Credentials.Of(ctx, t.u, tenant)
	if err != nil {
		return nil, err
	}
	return workspace.ChoosePushCredential(all, name, preferred, repository)
}

// lineage returns the runs that r resumes, including deleted ones. It does not lock them.
func (t *txn) lineage(ctx context.Context, r *workspace.Run) (earlier workspace.Lineage, err error) {
	for r.Resumes != "" && len(earlier) < maxLineage {
		if r, err = workspacedb.Runs.Find(ctx, t.u, r.Resumes); r == nil {
			break
		}
		earlier = append(earlier, r)
	}
	return earlier, err
}

// choosePublisher returns the name of the credential that will publish the run, or "" if it is not
// to be published. That credential also clones, unless the task has another.
func (c *StartRun) choosePublisher(ctx context.Context, t *txn) (string, error) {
	if c.Publish != nil && c.Publish.Disabled && c.Publish.Branch != "" {
		return "", fault.New(fault.InvalidInput, "publish.branch cannot be combined with publish.disabled")
	} else if c.Publish == nil || c.Publish.Disabled {
		c.Publish = nil
		return "", nil
	}
	credential, err := t.pushCredential(ctx, t.caller.Tenant, "", c.Credential, c.Repository)
	if err != nil {
		return "", err
	}
	c.Credential = cmp.Or(c.Credential, credential.Name)
	return credential.Name, nil
}
