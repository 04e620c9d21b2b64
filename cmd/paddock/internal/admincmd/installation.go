package admincmd

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
)

const (
	upgradeRemedy = "upgrade the masters and the other control roles first, then the hosts"
	maxNamed      = 8 // processes of one version
)

// checkInstallation asks the master for the steps that a restore or an upgrade has left. Without an answer,
// there is no finding.
func checkInstallation(ctx context.Context, a *cli.App) []finding {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	var own client.Installation
	err := a.WithClient(func(c *client.Client) (err error) {
		own, err = c.Installation(ctx)
		return err
	})
	if err != nil {
		return nil
	}
	format := newFinding("upgrade", true, fmt.Sprintf("the installation writes format %d", own.Format), "")
	if !own.Finalized {
		format = finding{
			Check: format.Check, Detail: format.Detail + ", which the previous release can read",
			Remedy: "when every role is upgraded, run `paddock upgrade finalize`", Commands: []string{"paddock upgrade finalize"},
		}
	}
	list := []finding{checkVersions(own.Processes), format}
	for _, s := range own.Suspensions {
		list = append(list, finding{Check: "database", Detail: s.Message, Remedy: "`paddock recover --dry-run` shows what a recovery would do"})
	}
	return list
}

// checkVersions notes a cluster whose processes differ in their version.
func checkVersions(running []client.RoleProcess) finding {
	names := map[string][]string{}
	for _, p := range running {
		version := cmp.Or(p.Version, "unknown")
		names[version] = append(names[version], strings.TrimSpace(p.Role+" "+p.Name))
	}
	versions := slices.Sorted(maps.Keys(names))
	if len(versions) <= 1 {
		return newFinding("versions", true, "every known process runs "+cmp.Or(strings.Join(versions, ""), "the same version"), "")
	}
	for i, version := range versions {
		list := names[version]
		if more := len(list) - maxNamed; more > 0 {
			list = append(list[:maxNamed], fmt.Sprintf("and %d more", more))
		}
		versions[i] = version + " on " + strings.Join(list, ", ")
	}
	return finding{Check: "versions", Detail: "mixed: " + strings.Join(versions, "; "), Remedy: upgradeRemedy}
}
