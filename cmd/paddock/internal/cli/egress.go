package cli

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

// InjectFlag is a repeatable flag of injection rules.
type InjectFlag struct{ Rules []client.InjectRule }

// AddTo adds the flag to a command that has its RunE. The rules are parsed there, because the flag
// parser's errors quote the argument, which may hold a key.
func (f *InjectFlag) AddTo(c *cobra.Command, name, usage string) {
	given, run := c.Flags().StringArray(name, nil, usage), c.RunE
	c.RunE = func(c *cobra.Command, args []string) (err error) {
		f.Rules = make([]client.InjectRule, len(*given))
		for i, s := range *given {
			if f.Rules[i], err = netpolicy.ParseInject(s); err != nil {
				return fmt.Errorf("--%s: %w", name, err)
			}
		}
		return run(c, args)
	}
}

// PrintEgress writes an egress log as a table, and then the flag that would allow what was blocked.
func PrintEgress(w io.Writer, log client.EgressLog) {
	Printf(w, "NAME\tPORT\tPROTOCOL\tVERDICT\tCOUNT\tSENT\tRECEIVED\tSECRETS\tREASON\n")
	for _, e := range log.Entries {
		port := "-"
		if e.Port != 0 {
			port = strconv.Itoa(int(e.Port))
		}
		Printf(w, "%s\t%s\t%s\t%s\t%d\t%d\t%d\t%s\t%s\n", e.Name, port, e.Protocol, e.Verdict, e.Count, e.SentBytes, e.ReceivedBytes, JoinOrDash(e.Secrets), OrDash(e.Reason))
	}
	if log.Dropped > 0 {
		Printf(w, "\nThe log is full; events not shown: %d\n", log.Dropped)
	}
	var blocked []string
	for _, e := range log.Entries {
		if netpolicy.IsDestination(e.AllowOut) && !slices.Contains(blocked, e.AllowOut) {
			blocked = append(blocked, e.AllowOut)
		}
	}
	if len(blocked) > 0 {
		Printf(w, "\nTo allow blocked destinations that you trust: --allow-out %s\n", strings.Join(blocked, ","))
	}
}
