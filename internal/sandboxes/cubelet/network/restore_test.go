package network_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/google/nftables"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network"
	"github.com/paddock-dev/paddock/test/testkit"
)

func TestGuardRestoresRules(t *testing.T) {
	withFixture(t, "f0e4", func(r *fixture) {
		ctx, cancel := context.WithCancel(t.Context())
		var guard sync.WaitGroup
		guard.Go(func() { r.p.GuardRules(ctx, func() {}) })
		defer guard.Wait()
		defer cancel()
		counts := func(lost, restored int64) func() bool {
			return func() bool { l, r := r.p.RuleCounts(); return l == lost && r == restored }
		}

		// Neither the pool's own changes nor changes to other tables count as a loss.
		policy := network.Policy{AllowNames: names{"a.test"}}
		stays, goes := r.sandbox("stays", policy), r.sandbox("goes", policy)
		r.resolves(stays, "a.test", public)
		nft(t, "add table inet other; add table ip paddock_f0e4")
		check(t, r.p.Destroy(r.sandbox("brief", policy)))
		if !counts(0, 0)() {
			t.Error("a loss was counted")
		}
		nft(t, "flush ruleset")
		testkit.Eventually(t, "the restore", counts(1, 1))
		r.reaches(stays, public)

		// Without nft the rules stay lost.
		path := os.Getenv("PATH")
		t.Setenv("PATH", t.TempDir())
		var c nftables.Conn
		c.FlushRuleset()
		check(t, c.Flush())
		testkit.Eventually(t, "the failure", func() bool { return errors.Is(r.p.RulesError(), network.ErrRulesLost) })
		if err := r.p.Permit(t.Context(), nil); !errors.Is(err, network.ErrRulesLost) {
			t.Errorf("Permit: %v", err)
		}
		check(t, r.p.Destroy(goes))
		t.Setenv("PATH", path)
		testkit.Eventually(t, "the retry", counts(2, 2))
		check(t, r.p.RulesError())
		r.reaches(stays, public)
		if all := rules(t); strings.Contains(all, fmt.Sprintf("s%d", goes.Slot)) {
			t.Errorf("the destroyed network's rules are back:\n%s", all)
		}

		cancel()
		guard.Wait()
		nft(t, "flush ruleset")
		check(t, r.p.Destroy(stays))
		check(t, r.p.Close(t.Context()))
	})
}

// A transaction in flight must not hide the flush that made another change fail.
func TestFlushDuringAnotherChange(t *testing.T) {
	withFixture(t, "f0e7", func(r *fixture) {
		policy := r.policy("it", network.Policy{AllowNames: names{"a.test"}})
		busy, other := r.sandbox("busy", policy), r.sandbox("other", network.Policy{})
		finish := r.p.BeginTransaction()
		nft(t, "flush ruleset")
		result := make(chan error)
		go func() { result <- r.p.Change(t.Context(), other, policy) }()
		testkit.Eventually(t, "the change to fail or wait", func() bool {
			select {
			case err := <-result:
				t.Fatalf("the change ended before the flush was known: %v", err)
			default:
			}
			return r.p.AwaitsTransactions()
		})
		finish()
		check(t, <-result)
		r.resolves(busy, "a.test", public)
		r.resolves(other, "a.test", public)
	})
}
