package cubelet

import (
	"context"
	"log/slog"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/firewallcheck"
)

// firewallTimeout bounds the reading of the host's firewall.
const firewallTimeout = time.Minute

// guardNetworks starts the background work that keeps the sandboxes' networks
// correct while the host's own configuration changes.
func (c *Cubelet) guardNetworks(ctx context.Context) {
	// Shutdown needs the rules to reach the guests, so this outlives ctx.
	c.wg.Go(func() { c.nets.GuardRules(c.baseCtx, c.heartbeatSoon) })
	c.wg.Go(func() { c.nets.GuardConntrack(ctx) })
	c.wg.Go(func() { c.warnAboutFirewalls(ctx) })
	c.wg.Go(func() {
		c.nets.FollowMTU(ctx, func() {
			c.warm.evict(ctx.Done(), "the uplink's MTU changed", func(journal.Spec) bool { return true })
			c.warm.wake.Fire()
		})
	})
}

// warnAboutFirewalls logs the chains of other programs that drop sandbox traffic.
func (c *Cubelet) warnAboutFirewalls(ctx context.Context) {
	timeoutCtx, cancel := context.WithTimeout(ctx, firewallTimeout)
	defer cancel()
	blocks, err := c.nets.Blocks(timeoutCtx)
	if err != nil && ctx.Err() == nil {
		c.log.WarnContext(ctx, "failed to check whether the host's firewall drops sandbox traffic", slog.String("error", err.Error()))
	}
	if len(blocks) > 0 {
		c.log.WarnContext(ctx, "the host's firewall drops sandbox traffic; run the commands as root to let it pass",
			slog.String("found", firewallcheck.Describe(blocks)),
			slog.String("commands", strings.Join(firewallcheck.Commands(blocks), " && ")))
	}
}

// rulesFault rejects new sandboxes while the nftables rules cannot be restored.
func (env *environment) rulesFault() error {
	if err := env.nets.RulesError(); err != nil {
		return fault.Wrap(fault.NetworkRulesLost, err, "host %s", env.cfg.Cubelet.NodeID)
	}
	return nil
}
