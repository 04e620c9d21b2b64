package egress

import (
	"context"
	"log/slog"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/masterkey"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/secretdb"
	"github.com/paddock-dev/paddock/internal/tenant"
)

// maxValueBytes bounds the header values of one sandbox, so that they fit a call to its host.
const maxValueBytes = 512 << 10

// rulesOf returns the injection rules of a sandbox.
func rulesOf(s sandbox.Sandbox) []client.InjectRule {
	n, _ := spec.DecodeNetwork(s) // A damaged policy gets no values.
	if len(n.Egress) == 0 {       // A policy that allows no traffic gets no values either.
		return nil
	}
	return netpolicy.Injections(n.Config)
}

// SecretsFor returns what the host of s needs for its injection rules and its recording, or nil if it has neither. A rule
// whose secret was deleted, or is now bound elsewhere, gets no value. Do not call it in a transaction.
func (svc *Service) SecretsFor(ctx context.Context, s sandbox.Sandbox) (*hostpb.EgressSecrets, error) {
	rules := rulesOf(s)
	if len(rules) == 0 && !s.Options.HasRecording() {
		return nil, nil
	}
	keys, err := svc.tenantKeys(ctx, s.Tenant)
	if err != nil {
		return nil, err
	}
	return store.Read(ctx, svc.DB, func(tx *store.Tx) (*hostpb.EgressSecrets, error) {
		a, err := secretdb.GetAuthority(ctx, tx, s.Tenant)
		if err != nil {
			return nil, err
		}
		private, ok := keys.Open(a.SealedKey, authorityBinding)
		if !ok {
			return nil, fault.New(fault.RecordDamaged, "the certificate authority for sandbox %s cannot be decrypted", s.ID)
		}
		opened, err := openSecrets(ctx, tx, keys, s.Tenant, netpolicy.SecretNames(rules...))
		if err != nil {
			return nil, err
		}
		out := &hostpb.EgressSecrets{Version: a.SecretsVersion, CaCert: a.Certificate, CaKey: []byte(private), Values: map[string]string{}}
		room := maxValueBytes
		for _, r := range rules {
			if value, ok := opened.render(r); ok && len(value) <= room {
				out.Values[netpolicy.Rule(r).Key()] = value
				room -= len(value)
			}
		}
		if opened.skipped > 0 {
			svc.Log.WarnContext(ctx, "secrets of a sandbox are damaged or too large; requests that need them are rejected",
				slog.String("sandbox_id", string(s.ID)))
		}
		return out, nil
	})
}

// openedSecrets are decrypted secrets of one tenant, by name.
type openedSecrets struct {
	keys     masterkey.Set
	values   map[string]string
	bindings map[string]tenant.Secret
	skipped  int
}

func openSecrets(ctx context.Context, tx *store.Tx, keys masterkey.Set, owner string, names []string) (openedSecrets, error) {
	o := openedSecrets{keys: keys, values: map[string]string{}, bindings: map[string]tenant.Secret{}}
	list, err := secretdb.Named(ctx, tx, owner, names)
	room := maxValueBytes
	for _, s := range list {
		sealed, err := secretdb.Value(ctx, tx, owner, s.Name)
		if err != nil {
			return o, err
		}
		if value, ok := keys.Open(sealed, secretBinding(s)); ok && len(value) <= room {
			o.values[s.Name] = value
			o.bindings[s.Name] = s
			room -= len(value)
		} else {
			o.skipped++
		}
	}
	return o, err
}

// render returns a rule's header value, if all its parts are available for its domain.
func (o openedSecrets) render(r client.InjectRule) (string, bool) {
	if netpolicy.CheckSecrets([]client.InjectRule{r}, o.bindings) != nil {
		return "", false
	}
	parts := netpolicy.ValueParts(r.Value)
	for i, p := range parts {
		text, ok := p.Text, true
		switch p.Kind {
		case netpolicy.PartSecret:
			text, ok = o.values[p.Text]
		case netpolicy.PartSealed:
			text, ok = openLiteral(o.keys, r, p)
		}
		if !ok {
			return "", false
		}
		parts[i].Text = text
	}
	return strings.Trim(netpolicy.Render(parts), " \t"), true // HTTP/2 forbids such spaces
}
