package cubelet

import (
	"context"
	"log/slog"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/paddock-dev/paddock/internal/cubelet/network/firewall"
	"github.com/paddock-dev/paddock/internal/fault"
)

// firewallTimeout bounds the reading of the host's firewall.
const firewallTimeout = time.Minute

// guardNetworks starts the background work that keeps the sandboxes' networks
// correct while the host's own configuration changes.
func (c *Cubelet) guardNetworks(ctx context.Context) {
	// A stop still needs the rules to reach the guests, so this outlasts ctx.
	c.work.Go(func() { c.nets.GuardRules(c.base, c.tellSoon) })
	c.work.Go(func() { c.nets.GuardConntrack(ctx) })
	c.work.Go(func() { c.warnOfFirewalls(ctx) })
	c.work.Go(func() {
		c.nets.FollowMTU(ctx, func() {
			c.dropWarm(ctx.Done(), "the uplink's MTU changed", func(entry) bool { return true })
			c.tendSoon()
		})
	})
}

// warnOfFirewalls logs the chains of other programs that drop sandbox traffic.
func (c *Cubelet) warnOfFirewalls(ctx context.Context) {
	bounded, cancel := context.WithTimeout(ctx, firewallTimeout)
	defer cancel()
	blocks, err := c.nets.Blocks(bounded)
	if err != nil && ctx.Err() == nil {
		c.log.WarnContext(ctx, "failed to check whether the host's firewall drops sandbox traffic", slog.String("error", err.Error()))
	}
	if len(blocks) > 0 {
		c.log.WarnContext(ctx, "the host's firewall drops sandbox traffic; run the commands as root to let it pass",
			slog.String("found", firewall.Describe(blocks)), slog.String("commands", strings.Join(firewall.Commands(blocks), " && ")))
	}
}

// rulesFault rejects new sandboxes while the nftables rules cannot be restored.
func (c *Cubelet) rulesFault() error {
	if err := c.nets.RulesError(); err != nil {
		return fault.Wrap(fault.NetworkRulesLost, err, "host %s", c.cfg.Cubelet.NodeID)
	}
	return nil
}

func (c *Cubelet) registerNetworkMetrics(r prometheus.Registerer) {
	r.MustRegister(
		prometheus.NewCounterFunc(
			prometheus.CounterOpts{Name: "paddock_network_rules_lost_total", Help: "Times that another program removed or changed the nftables rules of the sandboxes."},
			func() float64 { lost, _ := c.nets.RuleCounts(); return float64(lost) }),
		prometheus.NewCounterFunc(
			prometheus.CounterOpts{Name: "paddock_network_rules_restored_total", Help: "Times that lost nftables rules were restored."},
			func() float64 { _, restored := c.nets.RuleCounts(); return float64(restored) }))
}
