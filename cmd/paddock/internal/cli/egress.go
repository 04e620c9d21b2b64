package cli

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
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
			if f.Rules[i], err = parseInject(s); err != nil {
				return fmt.Errorf("--%s: %w", name, err)
			}
		}
		return run(c, args)
	}
}

var (
	spacedMethods = lazyregexp.New(`^[A-Za-z,]+ +[A-Za-z,]+ `)
	// brokenPlaceholder matches $secrets.NAME, {secrets.NAME}, and what a shell leaves of an unset variable.
	brokenPlaceholder = lazyregexp.New(`(?i)(\$|(^|[^$])\{ *)secrets?\.|(^|[ =]|\$\{base64\((.*:)?)\.[\w-]+:?(\)\})?$|^(bearer|basic|[\w-]* +)$`)
)

// parseInject adds checks for typing and quoting mistakes to netpolicy.ParseInject.
func parseInject(s string) (client.InjectRule, error) {
	r, err := netpolicy.ParseInject(s)
	switch {
	case spacedMethods.MatchString(s):
		err = fault.New(fault.InvalidInput, "separate methods with commas and no spaces, as in 'GET,POST example.com:HEADER=VALUE'")
	case err == nil && brokenPlaceholder.MatchString(r.Value):
		err = &fault.Error{
			Code: fault.InvalidInput, Message: "the value for " + r.Domain + " looks like a mistyped placeholder, or one that the shell expanded",
			Remedy: "write ${secrets.NAME} and put the rule in single quotes; if you mean this text, store it with `paddock secret set`",
		}
	}
	return r, err
}

// PrintEgress writes an egress log as a table.
func PrintEgress(w io.Writer, log client.EgressLog) {
	Printf(w, "NAME\tPORT\tPROTOCOL\tVERDICT\tCOUNT\tSENT\tRECEIVED\tSECRETS\tREASON\n")
	for _, e := range log.Entries {
		port := "-"
		if e.Port != 0 {
			port = strconv.Itoa(int(e.Port))
		}
		Printf(w, "%s\t%s\t%s\t%s\t%d\t%d\t%d\t%s\t%s\n", cmp.Or(e.URL, e.Name), port, e.Protocol, e.Verdict, e.Count, e.SentBytes, e.ReceivedBytes, JoinOrDash(e.Secrets), OrDash(e.Reason))
	}
	if log.Dropped > 0 {
		Printf(w, "\nThe log is full; events not shown: %d\n", log.Dropped)
	}
}

// BlockedDestinations returns the entries of an allow list for what was blocked and not reached since.
func BlockedDestinations(log client.EgressLog) (blocked []string) {
	for _, e := range log.Entries {
		if e.Verdict == client.EgressAllowed {
			blocked = slices.DeleteFunc(blocked, func(name string) bool { return name == e.Name || name == fmt.Sprint(e.Name, ":", e.Port) })
		} else if netpolicy.IsDestination(e.AllowOut) && !slices.Contains(blocked, e.AllowOut) {
			blocked = append(blocked, e.AllowOut)
		}
	}
	return blocked
}

// PrintAllowAdvice writes the flag or command that allows the blocked destinations, if there are any.
func PrintAllowAdvice(w io.Writer, how string, blocked []string) {
	if len(blocked) > 0 {
		Printf(w, "\nTo allow blocked destinations that you trust: %s %s\n", how, strings.Join(blocked, ","))
	}
}
