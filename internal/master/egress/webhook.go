package egress

import (
	"context"

	"github.com/paddock-dev/paddock/internal/store/secretdb"
	"github.com/paddock-dev/paddock/internal/tenant"
)

func webhookBinding(id string) string {
	return ciphertextBinding(tenant.Secret{Name: secretdb.WebhookPrefix + id})
}

// SealWebhookSecret encrypts a signing secret like the tenant's other secrets, so that Rekey covers it.
func (svc *Service) SealWebhookSecret(ctx context.Context, owner, id, secret string) ([]byte, error) {
	keys, err := svc.Keys.For(ctx, keyPurpose, owner)
	if err != nil {
		return nil, err
	}
	return keys[0].Seal(secret, webhookBinding(id)), nil
}

// OpenWebhookSecret reverses SealWebhookSecret. The secret is empty if none of the installation's keys opens it.
func (svc *Service) OpenWebhookSecret(ctx context.Context, owner, id string, sealed []byte) (string, error) {
	keys, err := svc.Keys.For(ctx, keyPurpose, owner)
	secret, _ := keys.Open(sealed, webhookBinding(id)) // The secret is empty after a failure.
	return secret, err
}
