package admincmd

import (
	"context"
	"fmt"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
)

// checkInstallation asks the master for the steps that a restore or an upgrade has left. Without an answer,
// there is no finding.
func checkInstallation(ctx context.Context, a *cli.App) []finding {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	var own client.Installation
	if a.WithClient(func(c *client.Client) (err error) { own, err = c.Installation(ctx); return err }) != nil {
		return nil
	}
	format := newFinding("upgrade", true, fmt.Sprintf("the installation writes format %d", own.Format), "")
	if own.Format < own.LatestFormat {
		format = finding{
			Check: format.Check, Detail: format.Detail + ", which the previous release can read",
			Remedy: "when every role is upgraded, run `paddock upgrade finalize`", Commands: []string{"paddock upgrade finalize"},
		}
	}
	list := []finding{format}
	for _, s := range own.Suspensions {
		list = append(list, finding{Check: "database", Detail: s.Message, Remedy: "`paddock recover --dry-run` shows what a recovery would do"})
	}
	return list
}
