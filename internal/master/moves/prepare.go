package moves

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/master/placement"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// prepareMove tries the services that the move of a running sandbox needs, so that their outage does not
// pause the sandbox in vain. c is the result of a dry run.
func (svc *Service) prepareMove(ctx context.Context, sub copies.Subject, c placement.Choice) error {
	if err := svc.Copies.ProbeStore(ctx); err != nil {
		return fmt.Errorf("%s cannot be uploaded: %w", sub.Object, err)
	}
	for m := (move{Options: Options{Run: true}, dryRun: true}); ; {
		cause := svc.prepareTarget(ctx, sub, c)
		m.failed = append(m.failed, c.Decision.Host)
		if cause == nil || len(m.failed) == maxTargets {
			return cause
		}
		var err error
		if c, err = svc.choose(ctx, sub, m); err != nil {
			return cause
		}
	}
}

// prepareTarget checks that the chosen host responds, and has it fetch the sandbox's template and read-only volumes.
func (svc *Service) prepareTarget(ctx context.Context, sub copies.Subject, c placement.Choice) error {
	if _, err := svc.Copies.AskHost(ctx, c.Decision.Host, sub.Sandbox.ID); errors.Is(err, fault.HostUnreachable) {
		return err
	}
	if err := svc.Holders.ProvideVersions(ctx, sub.Sandbox, c.Decision.Host); err != nil {
		return err
	}
	f, err := svc.DB.Host(ctx, c.Decision.Host)
	if err != nil || c.Request.Artifact == "" || slices.Contains(f.Artifacts, string(c.Request.Artifact)) {
		return err
	}
	a, err := store.Read(ctx, svc.DB, func(tx *store.Tx) (template.Artifact, error) {
		return templatedb.GetArtifact(ctx, tx, c.Request.Artifact)
	})
	if err != nil {
		return err
	}
	return svc.Fetcher.FetchArtifact(ctx, a, f)
}
