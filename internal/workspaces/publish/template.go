package publish

import (
	"context"
	"errors"
	"io"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
	"github.com/paddock-dev/paddock/internal/workspaces/forge"
	"github.com/paddock-dev/paddock/internal/workspaces/gitpack"
)

// readTemplate adds the repository's template to the proposal. As on the forge it comes from the default
// branch, and so never from the agent. Only an outage is an error: a pull request can do without one.
func (a *attempt) readTemplate(ctx context.Context) (err error) {
	defer func() {
		if !errors.As(err, new(*fault.Error)) || !fault.Of(err).Class.Retry {
			err = nil
		}
	}()
	commit, store := a.baseCommit, a.bundle.store
	if a.Run.Ref != defaultRef {
		if _, commit, err = a.fetcher.findBranch(ctx, defaultRef); err != nil || commit == "" {
			return err
		}
	}
	if err := a.fetchReference(ctx, commit); err != nil {
		return err
	}
	for _, path := range a.api.TemplatePaths() {
		file, err := store.LookupFold(commit, path)
		if err != nil {
			return err
		} else if !file.IsRegular() {
			continue
		}
		if err := a.fetcher.fetch(ctx, store, gitpack.Blob, file.ID); err != nil || store.Get(file.ID) == nil {
			return err
		}
		text, err := io.ReadAll(io.LimitReader(textfile.NewReader(store.Open(store.Get(file.ID))), forge.MaxTemplate))
		a.proposal.Template = string(text)
		return err
	}
	return nil
}
