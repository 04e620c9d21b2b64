package hostcmd

import (
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
)

// reportItems prints a line for each item, such as "lost paused sandbox i1 of tenant a".
func reportItems(a *cli.App, verb string, items []client.HostItem) {
	for _, item := range items {
		cli.Printf(a.Stderr, "%s %s\n", verb, formatItem(item))
	}
}

func formatItem(item client.HostItem) string {
	text := strings.TrimSpace(item.State + " " + item.Kind + " " + item.ID)
	if item.Name != "" && item.Name != item.ID {
		text += " (" + item.Name + ")"
	}
	if item.Tenant != "" {
		text += " of tenant " + item.Tenant
	}
	if item.Durable != nil && item.Durable.AsOf != "" {
		text += ", as of " + item.Durable.AsOf
	}
	if item.Reason != "" {
		text += ": " + cli.OneLine(item.Reason)
	}
	return text
}
