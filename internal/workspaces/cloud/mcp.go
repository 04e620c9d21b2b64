package cloud

import (
	"context"
	"encoding/base64"
	"errors"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/keyring"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/store/workspacedb"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// A run's MCP servers may have credentials that nobody recognized, so they are stored as
// sealedMCP, a key's ID, a colon and the ciphertext in Base64.
const sealedMCP = "sealed:"

func mcpPurpose(tenant workspace.TenantID) purpose {
	return purpose{kind: "setting", RegistryEntry: workspace.RegistryEntry{Tenant: tenant, Name: "mcp.servers"}}
}

func parseSealedMCP(stored string) (s workspace.Sealed, ok bool) {
	rest, ok := strings.CutPrefix(stored, sealedMCP)
	id, data, _ := strings.Cut(rest, ":")
	s.KeyID = id
	s.Data, _ = base64.StdEncoding.DecodeString(data) // damaged data does not open
	return s, ok
}

// sealMCP returns the form in which servers are stored, given that or their plain form. Equal
// servers give equal results, as taskKey requires.
func (t *txn) sealMCP(ctx context.Context, tenant workspace.TenantID, servers string) (string, error) {
	if servers == "" || servers == "[]" {
		return servers, nil
	}
	plain, err := t.openMCP(ctx, tenant, servers)
	if err != nil {
		return "", err
	}
	p := mcpPurpose(tenant)
	key, err := t.sealingKey(ctx, p)
	if err != nil {
		return "", err
	}
	return sealedMCP + key.ID() + ":" + base64.StdEncoding.EncodeToString(key.SealDeterministic(plain, p.binding())), nil
}

func (t *txn) openMCP(ctx context.Context, tenant workspace.TenantID, stored string) (string, error) {
	sealed, ok := parseSealedMCP(stored)
	if !ok {
		return stored, nil
	}
	plain, err := t.openSecret(ctx, sealed, mcpPurpose(tenant))
	return plain.Reveal(), err
}

// OpenMCP returns a run's MCP servers as workspace.EncodeMCP wrote them.
func (s *Store) OpenMCP(ctx context.Context, r *workspace.Run) (servers string, err error) {
	sealed, ok := parseSealedMCP(r.Options.MCP)
	if !ok {
		return r.Options.MCP, nil
	}
	if s.Vault != nil { // the usual case needs no transaction
		var plain config.Secret
		if plain, err = openWith(s.Vault.Ring.Configured(), sealed, mcpPurpose(r.Tenant)); err == nil {
			return plain.Reveal(), nil
		}
	}
	err = s.transact(ctx, false, func(ctx context.Context, t *txn) (err error) {
		servers, err = t.openMCP(ctx, r.Tenant, r.Options.MCP)
		return err
	})
	return servers, err
}

// resealMCP encrypts the servers that are plain or have an earlier key. That reads every run, so
// it stops for a key once a pass has found nothing to do.
func (s *Store) resealMCP(ctx context.Context, keys keyring.State) error {
	if keys.Current == nil || s.Vault.mcpSealedWith.Load() == keys.Current {
		return nil
	}
	scan, complete := workspacedb.RunsWithMCP(sealedMCP+keys.Current.Vault.ID()), true
	for page := (Page{Limit: sweepPage}); ; {
		var list List[*workspace.Run]
		err := s.transact(ctx, false, func(ctx context.Context, t *txn) (err error) {
			list, err = scan(ctx, t.u, page)
			return err
		})
		if err != nil {
			return err
		}
		for _, r := range list.Items {
			// A run with a lost key or a damaged record cannot be helped, and does not hold up a rotation.
			if err := s.resealRun(ctx, r.ID); err == nil {
				complete = false
			} else if workspacedb.IgnoreDamaged(err) != nil && !errors.Is(err, fault.SecretUnreadable) {
				return err
			}
		}
		if page.After = list.Next; list.Next == "" {
			break
		}
	}
	if complete {
		s.Vault.mcpSealedWith.Store(keys.Current)
	}
	return nil
}

func (s *Store) resealRun(ctx context.Context, id workspace.RunID) error {
	return s.transact(ctx, true, func(ctx context.Context, t *txn) error {
		_, r, err := lockOwned(ctx, t, workspacedb.Runs, id)
		if err != nil {
			return err
		}
		if r.Options.MCP, err = t.sealMCP(ctx, r.Tenant, r.Options.MCP); err != nil {
			return err
		}
		return t.flush(ctx, nil)
	})
}
