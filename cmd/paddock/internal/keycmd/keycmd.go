// Package keycmd implements `paddock encryption-key`.
package keycmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
)

// Command returns `paddock encryption-key`.
func Command(a *cli.App) *cobra.Command {
	c := &cobra.Command{Use: "encryption-key", Short: "Check, rotate or reset the key that encrypts stored data"}
	c.AddCommand(statusCommand(a), rotateCommand(a), resetCommand(a))
	return c
}

func statusCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "status", Short: "Show the key's ID, and the processes that have it", Args: cli.Args(0, 0),
		Example: "  paddock encryption-key status",
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, _ []string) error {
			s, err := api.GetEncryptionKey(c.Context())
			return show(a, s, err)
		}),
	}
}

func rotateCommand(a *cli.App) *cobra.Command {
	var r client.EncryptionKeyRotateRequest
	c := &cobra.Command{
		Use: "rotate", Short: "Switch to a new key, without downtime", Args: cli.Args(0, 0),
		Long: `Encrypt new data with a new key, and re-encrypt the secrets in the database.

The master replaces a generated key by itself. For a configured key, first restart every master
and cloud process, one at a time, with the new key as workspace_api.encryption_key and the old one
as workspace_api.previous_encryption_key. Afterwards the new key alone suffices.`,
		Example: "  paddock encryption-key rotate",
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, _ []string) error {
			s, err := api.RotateEncryptionKey(c.Context(), r)
			if err != nil {
				return err
			}
			cli.Printf(a.Stderr, "rotated to the key with ID %s; earlier backups lack it, so save the key itself: secrets/encryption-key, or workspace_api.encryption_key\n", s.KeyID)
			return show(a, awaitHolders(c.Context(), api, s), nil)
		}),
	}
	c.Flags().BoolVar(&r.Force, "force", false, "rotate even if a process lacks the new key; its requests that need the key then fail")
	return c
}

// awaitHolders gives the processes a minute to re-encrypt their secrets, and returns the latest status.
func awaitHolders(ctx context.Context, api *client.Client, s client.EncryptionKeyStatus) client.EncryptionKeyStatus {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	busy := func(h client.EncryptionKeyHolder) bool { return condition(s, h) == checking }
	for slices.ContainsFunc(s.Holders, busy) && backoff.Sleep(ctx, time.Second) == nil {
		if next, err := api.GetEncryptionKey(ctx); err == nil {
			s = next
		}
	}
	return s
}

func resetCommand(a *cli.App) *cobra.Command {
	var r client.EncryptionKeyResetRequest
	c := &cobra.Command{
		Use: "reset", Short: "Give up a lost key, and all that it encrypts", Args: cli.Args(0, 0),
		Long: `Replace a lost key with the one that the master has now. This deletes the tenants' secrets and
certificate authorities, and durable copies must be uploaded again. Without --confirm, the command
changes nothing and prints what would be lost.`,
		Example: "  paddock encryption-key reset --confirm 5f2c9a41d07be863",
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, _ []string) error {
			s, err := api.ResetEncryptionKey(c.Context(), r)
			if err == nil {
				cli.Printf(a.Stderr, "key reset; add secrets, models and Git credentials again, and run `paddock verify`\n")
			}
			return show(a, s, err)
		}),
	}
	c.Flags().StringVar(&r.Confirm, "confirm", "", "the lost key's `ID`")
	return c
}

const checking = "checking secrets"

func condition(s client.EncryptionKeyStatus, h client.EncryptionKeyHolder) string {
	switch {
	case s.KeyID != "" && !slices.Contains(h.KeyIDs, s.KeyID):
		return "wrong key"
	case s.NextKeyID != "" && !slices.Contains(h.KeyIDs, s.NextKeyID):
		return "lacks the next key"
	case h.CheckedKeyID != s.KeyID:
		return checking
	case h.Unreadable > 0:
		return fmt.Sprintf("%d unreadable: %s", h.Unreadable, strings.Join(h.Examples, ", "))
	}
	return "ok"
}

func show(a *cli.App, s client.EncryptionKeyStatus, err error) error {
	return a.ShowResult(s, err, func(w io.Writer) {
		cli.Printf(w, "current key:\t%s\nnext key:\t%s\n\n", cli.OrDash(s.KeyID), cli.OrDash(s.NextKeyID))
		cli.Table("ROLE\tMACHINE\tPID\tKEYS\tSTATUS", s.Holders, func(w io.Writer, h client.EncryptionKeyHolder) {
			cli.Printf(w, "%s\t%s\t%d\t%s\t%s\n", h.Role, h.Machine, h.PID, cli.JoinOrDash(h.KeyIDs), condition(s, h))
		})(w)
	})
}
