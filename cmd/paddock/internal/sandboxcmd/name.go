package sandboxcmd

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
)

func addNameFlag(c *cobra.Command, r *client.SandboxCreateRequest) {
	c.Flags().Var((*nameFlag)(&r.Name), "name", "name that commands accept in place of the ID, such as dev; unique among the tenant's live sandboxes")
}

// nameFlag rejects an empty value, such as that of an unset variable, which the API would take for no name.
type nameFlag string

func (f *nameFlag) String() string { return string(*f) }
func (f *nameFlag) Type() string   { return "string" }

func (f *nameFlag) Set(s string) error {
	if *f = nameFlag(s); s == "" {
		return errors.New("must not be empty")
	}
	return nil
}
