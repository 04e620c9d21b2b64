package main

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
)

// A remedy that names a command or a flag must name one that exists.
func TestRemediesNameWhatExists(t *testing.T) {
	root := newRoot(&cli.App{Version: version})
	all := []*cobra.Command{root}
	for i := 0; i < len(all); i++ {
		all[i].InitDefaultHelpFlag()
		all = append(all, all[i].Commands()...)
	}
	quoted, flag := regexp.MustCompile("`paddock ([^`]*)`"), regexp.MustCompile(`--[a-z][a-z-]+`)
	for _, c := range fault.All() {
		for _, name := range flag.FindAllString(c.Remedy, -1) {
			if c == fault.NestedNetworks && name == "--network" { // Docker's flag
				continue
			}
			if !slices.ContainsFunc(all, func(c *cobra.Command) bool { return c.Flag(name[2:]) != nil }) {
				t.Errorf("%s: no command takes %s", c.Name, name)
			}
		}
		for _, m := range quoted.FindAllStringSubmatch(c.Remedy, -1) {
			found, rest, err := root.Find(strings.Fields(m[1]))
			onlyGroups := found.HasSubCommands() && found.Use == found.Name() && !slices.Equal(rest, []string{"--help"})
			// A flag, a listed argument or a placeholder such as RUN may follow the command.
			rest = slices.DeleteFunc(rest, func(arg string) bool { return slices.Contains(found.ValidArgs, arg) })
			if err != nil || onlyGroups || len(rest) > 0 && !strings.HasPrefix(rest[0], "-") && rest[0] != strings.ToUpper(rest[0]) {
				t.Errorf("%s: there is no `paddock %s`", c.Name, m[1])
			}
		}
	}
	// A password on the command line is seen by others.
	if !strings.Contains(fault.ImageDenied.Remedy, "--registry-password-stdin") {
		t.Errorf("image_denied: %s", fault.ImageDenied.Remedy)
	}
}
