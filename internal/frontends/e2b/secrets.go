package e2b

import (
	"net/http"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/tenant"
)

type secretInfo struct {
	SecretID       string            `json:"secretID"`
	Name           string            `json:"name"`
	CurrentVersion int64             `json:"currentVersion"`
	Metadata       map[string]string `json:"metadata"`
	CreatedAt      string            `json:"createdAt"`
	UpdatedAt      string            `json:"updatedAt"`
	// The Python SDK makes a placeholder from a secret only if this is present.
	Randomized bool `json:"randomizedPlaceholder"`
}

func secretOf(s client.Secret) secretInfo {
	if s.Metadata == nil {
		s.Metadata = map[string]string{}
	}
	return secretInfo{SecretID: s.SecretID, Name: s.Name, CurrentVersion: s.Version, Metadata: s.Metadata, CreatedAt: s.CreatedAt, UpdatedAt: s.UpdatedAt}
}

func (c *call) replySecret(status int, s *client.Secret, err error) error {
	if err != nil {
		return err
	}
	c.w.Header().Set("Cache-Control", "no-store")
	return c.reply(status, secretOf(*s))
}

func (c *call) createSecret() error {
	var in struct {
		Name       string             `json:"name"`
		Value      string             `json:"value"`
		Metadata   *map[string]string `json:"metadata"`
		Randomized bool               `json:"randomizedPlaceholder"`
	}
	if err := c.read(&in); err != nil {
		return err
	}
	if in.Randomized {
		return unsupported("randomizedPlaceholder")
	}
	s, err := c.api.SetSecret(c.ctx, client.SecretSetRequest{Name: in.Name, Value: in.Value, Metadata: in.Metadata, Exists: new(false)})
	return c.replySecret(http.StatusCreated, s, err)
}

// onSecret passes the name or ID in the path to serve. A malformed one names no secret.
func onSecret(serve func(c *call, ref string) error) func(*call) error {
	return func(c *call) error {
		ref, err := tenant.ParseSecretRef(c.r.PathValue("name"))
		if err != nil {
			return fault.New(fault.SecretNotFound, "secret not found")
		}
		return serve(c, ref)
	}
}

func (c *call) updateSecret(ref string) error {
	var in struct {
		Value    string             `json:"value"`
		Metadata *map[string]string `json:"metadata"`
	}
	if err := c.read(&in); err != nil {
		return err
	}
	s, err := c.api.SetSecret(c.ctx, client.SecretSetRequest{Name: ref, Value: in.Value, Metadata: in.Metadata, Exists: new(true)})
	return c.replySecret(http.StatusOK, s, err)
}

func (c *call) getSecret(ref string) error {
	s, err := c.api.GetSecret(c.ctx, ref)
	return c.replySecret(http.StatusOK, s, err)
}

func (c *call) deleteSecret(ref string) error { return c.done(c.api.DeleteSecret(c.ctx, ref)) }

func (c *call) listSecrets() error {
	limit, err := c.number("limit", maxPage, 1, maxPage)
	if err != nil {
		return err
	}
	all, err := c.api.ListSecrets(c.ctx)
	if err != nil {
		return err
	}
	page, after, next := []secretInfo{}, c.query("nextToken"), ""
	for _, s := range all {
		if len(page) == int(limit) {
			next = page[limit-1].Name
		} else if s.Name > after {
			page = append(page, secretOf(s))
		}
	}
	c.w.Header().Set("Cache-Control", "no-store")
	return c.replyPage(page, next)
}
