package create

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/deletion"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/quota"
	"github.com/paddock-dev/paddock/internal/master/volumes"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// creator is the name under which the request IDs of creates are remembered.
const creator = "sandbox_create"

// begin stores the sandbox's row. A create is idempotent by request ID: a repeated request finds
// the earlier row, and the same ID with other content is a conflict.
func (svc *Service) begin(ctx context.Context, req client.SandboxCreateRequest, writable int64) (*plan, error) {
	plain, err := svc.prepare(ctx, &req)
	if err != nil {
		return &plan{rules: svc.Placer.Rules.Load()}, err
	}
	if len(req.NamedVolumes) > 0 {
		var names []string
		for _, m := range req.NamedVolumes {
			names = append(names, m.Name)
		}
		if err := svc.Holders.ReviewVolumes(ctx, auth.PrincipalOf(ctx).Tenant, names); err != nil {
			return &plan{rules: svc.Placer.Rules.Load()}, err
		}
	}
	p := svc.newPlan(ctx, req, svc.Placer.Rules.Load())
	p.ownWritable = writable
	update := func(fn func(tx *store.Tx) error) error {
		return masterdb.RetryConflicts(ctx, func() error { return svc.DB.UpdateShared(quota.Expect(ctx, p.owner), fn) })
	}
	if req.RequestID == "" {
		return p, update(func(tx *store.Tx) error { return p.store(ctx, tx, svc.Lifecycle.Deletion) })
	}
	submit := func(policy *client.NetworkConfig) error {
		content := req
		content.Network = policy
		body, err := json.Marshal(content)
		if err != nil {
			return err
		}
		sum := sha256.Sum256(body)
		return update(func(tx *store.Tx) error {
			return p.storeOnce(ctx, tx, store.Submission{
				Holder: masterdb.Holder(ctx, creator), ID: req.RequestID, Fingerprint: sum[:],
			}, svc.Lifecycle.Deletion)
		})
	}
	if err = submit(req.Network); !errors.Is(err, fault.SubmissionConflict) {
		return p, err
	}
	// The first attempt may have preceded a rotation of the encryption key.
	earlier, errSeal := svc.Egress.SealEarlier(ctx, auth.PrincipalOf(ctx).Tenant, plain)
	for _, policy := range earlier {
		if err = submit(policy); !errors.Is(err, fault.SubmissionConflict) {
			break
		}
	}
	return p, cmp.Or(errSeal, err)
}

// storeOnce stores the sandbox unless an earlier attempt did. A failed attempt is ignored.
func (p *plan) storeOnce(ctx context.Context, tx *store.Tx, sub store.Submission, guard deletion.Guard) error {
	for {
		p.repeated = true
		resp, err := tx.Once(ctx, sub, func() ([]byte, error) {
			p.repeated = false
			err := p.store(ctx, tx, guard)
			return []byte(p.row.ID), err
		})
		if err != nil || !p.repeated {
			return err
		}
		p.row, err = sandboxdb.GetSandbox(ctx, tx, sandbox.ID(resp))
		if err != nil || !failedCreate(p.row) {
			return err
		}
		if err := tx.DeleteResponse(ctx, sub.Holder, sub.ID, resp); err != nil {
			return err
		}
	}
}

// pinKey identifies the reads that creates from the same template and artifact share.
type pinKey struct {
	template template.ID
	artifact template.ArtifactID
}

// store resolves the template and stores the sandbox, in a transaction that keeps the template from
// being deleted.
func (p *plan) store(ctx context.Context, tx *store.Tx, guard deletion.Guard) (err error) {
	account, err := quota.Open(ctx, tx, p.owner)
	if err != nil {
		return err
	}
	if err := p.read(ctx, tx); err != nil {
		return err
	}
	p.artifact, err = store.Memoize(tx, pinKey{p.template.ID, p.artifactID()}, func() (template.Artifact, error) {
		if err := templatedb.Pin(ctx, tx, p.template); err != nil {
			return template.Artifact{}, err
		}
		return templatedb.GetArtifact(ctx, tx, p.artifactID())
	})
	if err != nil {
		return err
	}
	if err := p.resolveVersions(ctx, tx, nil); err != nil {
		return err
	}
	if err := p.merge(); err != nil {
		return err
	}
	if p.request, err = p.schedulerRequest(); err != nil {
		return err
	}
	if err := p.checkGrants(ctx, tx); err != nil {
		return err
	}
	if p.newVolumes, p.newVolumeBytes, err = p.volumes().Missing(ctx, tx); err != nil {
		return err
	}
	if err := account.Take(p.demand()); err != nil {
		return err
	}
	if err := volumes.Add(ctx, tx, p.newVolumes...); err != nil {
		return err
	}
	needs, err := p.volumes().Acquire(ctx, tx, p.row.ID, guard)
	if err != nil {
		return err
	}
	p.require(needs)
	if err := p.pinVersions(ctx, tx, map[string]bool{}); err != nil {
		return err
	}
	if p.row, err = sandboxdb.AddSandbox(ctx, tx, p.row); err != nil {
		return err
	}
	if err := sandboxdb.LinkRequest(ctx, tx, p.row.ID, p.req.RequestID); err != nil {
		return err
	}
	return audit.RecordCreate(ctx, tx, p.row)
}

// follow waits until the sandbox of an earlier attempt runs. If that attempt's master has stopped, follow
// ends the sandbox without waiting for the sweep, so that the caller can start over.
func (svc *Service) follow(ctx context.Context, id sandbox.ID) (sandbox.Sandbox, host.Record, error) {
	for retry := backoff.New(masterdb.MinPollInterval, masterdb.MaxPollInterval); ; {
		s, err := svc.DB.Sandbox(ctx, id)
		if err != nil {
			return s, host.Record{}, err
		}
		switch s.State {
		case sandbox.Allocating, sandbox.Starting:
			if now, ok := svc.Fleet.Now(); ok && now.Sub(s.ChangedAt) > svc.TakeOverAfter {
				if err := svc.terminateAbandoned(ctx, id, svc.TakeOverAfter); err != nil {
					return s, host.Record{}, err
				}
			}
		case sandbox.Terminating, sandbox.Terminated:
			return s, host.Record{}, fault.New(fault.SandboxNotFound, "sandbox %s of this request ended: %s", id, s.Reason)
		default:
			f, err := svc.DB.Host(ctx, s.HostID)
			return s, f, ignore.Error(err, fault.HostUnknown)
		}
		if err := retry.Wait(ctx); err != nil {
			return s, host.Record{}, err
		}
	}
}

func failedCreate(s sandbox.Sandbox) bool { return s.Ended() && s.Cause() == sandbox.CauseFailed }
