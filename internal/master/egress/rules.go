package egress

import (
	"context"
	"encoding/base64"
	"slices"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/masterkey"
	"github.com/paddock-dev/paddock/internal/platform/secrets"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
	"github.com/paddock-dev/paddock/internal/store/secretdb"
)

// Seal returns a normalized policy with the literal text of its rules encrypted for owner. Equal
// policies stay equal, so that a repeated create is recognized. Do not call it in a transaction.
func (svc *Service) Seal(ctx context.Context, owner string, c *client.NetworkConfig) (*client.NetworkConfig, error) {
	if len(netpolicy.Injections(c)) == 0 {
		return c, nil
	}
	keys, err := svc.Keys.For(ctx, keyPurpose, owner)
	if err != nil {
		return nil, err
	}
	return sealWith(keys[0], keys, c)
}

// SealEarlier returns what Seal may have returned under the other encryption keys.
func (svc *Service) SealEarlier(ctx context.Context, owner string, c *client.NetworkConfig) (list []*client.NetworkConfig, _ error) {
	if len(netpolicy.Injections(c)) == 0 {
		return nil, nil
	}
	keys, err := svc.Keys.For(ctx, keyPurpose, owner)
	if err != nil {
		return nil, err
	}
	for _, key := range keys[1:] {
		sealed, err := sealWith(key, keys, c)
		if err != nil {
			return nil, err
		}
		list = append(list, sealed)
	}
	return list, nil
}

func sealWith(key *secrets.Key, keys masterkey.Set, c *client.NetworkConfig) (*client.NetworkConfig, error) {
	sealed := *c
	sealed.Inject = slices.Clone(c.Inject)
	for i, r := range c.Inject {
		parts := netpolicy.ValueParts(r.Value)
		for j, p := range parts {
			switch p.Kind {
			case netpolicy.PartLiteral:
				parts[j] = netpolicy.ValuePart{
					Kind: netpolicy.PartSealed,
					Text: base64.RawURLEncoding.EncodeToString(key.SealDeterministic(p.Text, literalBinding(r))),
				}
			case netpolicy.PartSealed:
				if _, ok := openLiteral(keys, r, p); !ok {
					return nil, fault.New(fault.InvalidInput,
						"injection rule for %s: its sealed value belongs to another rule or tenant; give the value again", r.Domain)
				}
			}
		}
		sealed.Inject[i].Value = netpolicy.JoinValue(parts)
	}
	return netpolicy.Normalize(&sealed) // Sealing has made the values longer, so the policy is checked again.
}

func openLiteral(keys masterkey.Set, r client.InjectRule, p netpolicy.ValuePart) (string, bool) {
	data, err := base64.RawURLEncoding.DecodeString(p.Text)
	text, ok := keys.Open(data, literalBinding(r))
	return text, ok && err == nil
}

// Check rejects rules whose values this master would not deliver for owner.
func (svc *Service) Check(ctx context.Context, tx *store.Tx, owner string, rules []client.InjectRule) error {
	if len(rules) == 0 {
		return nil
	}
	if err := svc.Keys.Check(ctx, tx); err != nil {
		return err
	}
	bindings, err := secretdb.Bindings(ctx, tx, owner, netpolicy.SecretNames(rules...))
	if err != nil {
		return err
	}
	return netpolicy.CheckSecrets(rules, bindings)
}

// CheckHost rejects a host that would ignore a part of e.
func CheckHost(h host.Record, e *hostpb.Egress) error {
	if netpolicy.NeedsProxy(e) && !h.EgressProxy {
		return fault.New(fault.Unsupported,
			"host %s has no egress proxy, which injection rules and the checking of names need", h.ID)
	}
	return nil
}

// CheckUpgrade rejects a policy whose denials a host of 0.6.0 would ignore, while there may be such a host.
func CheckUpgrade(ctx context.Context, tx *store.Tx, e *hostpb.Egress) error {
	if !netpolicy.DenialWins(e) {
		return nil
	}
	if own, err := installdb.Get(ctx, tx); err != nil || own.Current() {
		return err
	}
	return &fault.Error{
		Code: fault.Unsupported, Message: "the network policy denies a part of what it allows, which the previous release would ignore",
		Remedy: "ask the operator to finish the upgrade with `paddock upgrade finalize`",
	}
}

// WithFilter sets how e, which may be nil, enforces its domains, and returns it.
func WithFilter(e *hostpb.Egress, checkNames bool) *hostpb.Egress {
	if e != nil {
		e.CheckNames = checkNames && len(e.GetAllowNames())+len(e.GetDenyNames()) > 0
	}
	return e
}
