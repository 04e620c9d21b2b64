// This file is added to cmd/paddock through a build overlay. It prints the command
// tree, hidden commands and flags included, in the format of the baseline.
package main

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
)

func init() {
	printSurface(newRoot(&cli.App{Version: version}))
	os.Exit(0)
}

func printSurface(c *cobra.Command) {
	fmt.Println(c.CommandPath())
	for _, alias := range c.Aliases {
		fmt.Printf("\talias %s\n", alias)
	}
	for _, flags := range []*pflag.FlagSet{c.LocalFlags(), c.InheritedFlags()} {
		flags.VisitAll(func(f *pflag.Flag) {
			name := "--" + f.Name
			if f.NoOptDefVal == "" {
				name += " VALUE"
			}
			fmt.Printf("\t%s\n", name)
			if f.Shorthand != "" {
				fmt.Printf("\t-%s for --%s\n", f.Shorthand, f.Name)
			}
		})
	}
	for _, sub := range c.Commands() {
		printSurface(sub)
	}
}
