package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

// setup prepares the sandbox of a session: it runs a script, or restores the files that the same
// script made in an earlier run. Only the setup of the run's base commit uses the cache, and it
// comes before a prior Revision is restored, so no agent's work can enter the cache.
type setup struct {
	nodelink.Setup
	*agentSession
	route  string
	base   setupPlan
	status string // the final status if setup ended now; empty before it begins
	steps  int    // shown in the thread

	finished  bool
	blockedBy string // see entryHeader
	cached    string // the inputs of the cache entry that it has restored or stored

	startExports []string // the variables that the start commands have added
	noted        []string // see noteOnce
}

// prepareCheckout sets the sandbox up, starts its services and calls restore, which brings the prior
// Revision. It calls restore even if they fail, because that work is a part of this run's Revision too.
func (a *agentSession) prepareCheckout(restore func() error) (setupErr, restoreErr error) {
	s := &setup{agentSession: a, route: nodelink.GatewaySetup + a.execution.id}
	if setupErr = a.node.createHome(); setupErr != nil {
		a.finishPreload("")
		return setupErr, restore()
	}
	if a.input.Setup == nil {
		a.finishPreload("")
		return s.start(a.setup), restore()
	}
	s.Setup = *a.input.Setup
	var startErr error
	if setupErr = s.atBase(a.setup); setupErr == nil {
		a.finishPreload(s.cached)
		startErr = s.start(a.setup)
	} else {
		a.node.discardPreloaded()
	}
	if restoreErr = restore(); cmp.Or(setupErr, startErr, restoreErr) == nil && a.input.Prior != nil {
		setupErr = s.atPrior(a.setup)
	}
	err := s.finish(setupErr != nil)
	return cmp.Or(setupErr, startErr, err), restoreErr
}

// finish reports the end of setup, which restores the agent's network policy.
func (s *setup) finish(failed bool) error {
	if s.finished || s.status == "" && !failed {
		return nil
	}
	if s.status == "" { // the script could not be read
		_, _ = s.advance(s.node.ctx, nodelink.SetupProgress{Status: nodelink.SetupRunning}) // the session fails anyway
	}
	if failed {
		s.status = nodelink.SetupFailed
	}
	_, err := s.advance(s.node.ctx, nodelink.SetupProgress{Status: s.status})
	s.finished = err == nil
	go debug.FreeOSMemory() // the lists of files are large, and the agent needs the memory
	return err
}

// suspend gives the sandbox the agent's network policy. Setup ends, unless it may have to run again.
func (s *setup) suspend(ctx context.Context) error {
	if s.status != "" && s.input.Prior != nil && !s.BaseOnly {
		if access, err := s.advance(ctx, nodelink.SetupProgress{Status: nodelink.SetupRunning, Suspend: true}); err != nil || access.Suspended {
			return err
		}
	}
	return s.finish(false)
}

func (s *setup) atBase(ctx context.Context) (err error) {
	if s.base, err = s.node.planSetup(ctx, s.Command, "HEAD"); err != nil {
		return err
	}
	if err := s.warnOfSlips(s.base.script, setupScript); err != nil || s.base.argv == nil {
		return err
	}
	startup := s.node.startupFiles()
	defer func() {
		if err = cmp.Or(err, s.recordResults()); err == nil {
			err = s.warnOfLostExports("Setup", s.base.script, startup)
		}
	}()
	s.node.reserve.grow(reserveSize)
	p, replace := s.base, s.NoCache
	if s.CacheBytes == 0 {
		return s.run(ctx, p, "", false)
	}
	if !s.NoCache {
		s.status = nodelink.SetupCached
		access, err := s.advance(ctx, nodelink.SetupProgress{Status: nodelink.SetupRunning, Inputs: p.inputs})
		if err != nil {
			return err
		}
		changed, err := s.restoreCached(ctx, p, access.Policy)
		switch {
		case err == nil:
			s.cached = p.inputs
			if err := s.newStep("setup: "+p.title+" (cached)")("completed", "", 0); err != nil || s.blockedBy == "" {
				return err
			}
			return s.session.Note(blockedNote)
		case !changed: // there is no usable entry, or the store is down
			replace = errors.Is(err, errCacheMismatch)
		case isDiskFull(err) || ctx.Err() != nil:
			return err
		default: // a package manager would trust the files that are already there
			return failure(fault.SetupFailed, "the cached setup could not be restored and was discarded; start the run again: %v", errors.Join(err, s.removeCached(ctx)))
		}
	}
	return s.run(ctx, p, p.inputs, replace)
}

// atPrior runs setup again if the prior Revision has other inputs. The agent starts even if that
// fails, because it may have to repair its own change.
func (s *setup) atPrior(ctx context.Context) error {
	p, err := s.node.planSetup(ctx, s.Command, s.input.Prior.FinalCommit)
	switch {
	case err != nil:
	case p.argv == nil || p.inputs == s.base.inputs:
		return nil
	case s.BaseOnly || !s.NewScript && p.otherScript(s.base):
		return s.session.Note("The resumed work has another setup script or other lock files. Setup did not run again, because it would run an agent's changes " +
			"with sudo and its network. To allow that, pass --setup-internet or --setup-allow-out with --resume, and repeat any --setup-inject.")
	case s.finished:
		return s.session.Note("The resumed work has another setup script or other lock files. Setup did not run again, because the controller is too old to do that after a start command.")
	default:
		p.title += " (again, for the resumed work)"
		hadServices := s.node.services.running()
		if err = s.run(ctx, p, "", false); err != nil {
			s.status = nodelink.SetupFailed
		}
		if err := s.recordResults(); err != nil {
			return err
		}
		if s.exports = append(s.exports, s.startExports...); hadServices && !s.node.services.running() {
			if err := s.session.Note("The second setup stopped the run's services."); err != nil {
				return err
			}
		}
	}
	if err == nil {
		return nil
	}
	return s.session.Note("The agent starts although the setup of the resumed work failed: " + explain(err, fault.SetupFailed, "run it").Message)
}

// otherScript reports whether p runs another script than base. A dev container's command may call the repository's.
func (p setupPlan) otherScript(base setupPlan) bool {
	return p.text != base.text || strings.Contains(p.text, setupScript) && p.tree[setupScript] != base.tree[setupScript]
}

// run runs a plan's script with the network policy of setup, and caches its files unless inputs is
// empty. A setup that cannot be cached still succeeds.
func (s *setup) run(ctx context.Context, p setupPlan, inputs string, replace bool) error {
	s.status = nodelink.SetupSucceeded
	s.node.discardPreloaded()
	access, err := s.advance(ctx, nodelink.SetupProgress{Status: nodelink.SetupRunning, Inputs: inputs, Network: true})
	if err != nil {
		return err
	}
	if inputs == "" {
		return s.execute(ctx, p, access)
	}
	recorded, cacheErr := s.node.record(ctx, p)
	if cacheErr == nil {
		defer recorded.close()
	}
	if err := s.execute(ctx, p, access); err != nil {
		return err
	}
	if cacheErr == nil {
		if cacheErr = s.store(ctx, p, recorded, replace); cacheErr == nil {
			s.cached = inputs
		}
	}
	if cacheErr != nil && ctx.Err() == nil {
		return s.session.Note("The setup was not cached: " + explain(cacheErr, fault.SetupFailed, "store its files").Message)
	}
	return nil
}

// recordResults takes the variables of a script, and notes the files that it left in the checkout.
func (s *setup) recordResults() (err error) {
	s.exports, err = s.node.readExports()
	return cmp.Or(s.node.recordSetupOutput(s.node.ctx), err)
}

// step shows one command in the thread, like a tool call.
type step func(status, output string, exit int) error

func (s *setup) newStep(title string) step {
	s.steps++
	id := fmt.Sprint("paddock-setup-", s.steps)
	return func(status, output string, exit int) error {
		update := map[string]any{
			"sessionUpdate": "tool_call", "toolCallId": id, "kind": "execute", "title": title, "status": status,
			"content": []any{map[string]any{"type": "content", "content": map[string]string{"type": "text", "text": output}}},
		}
		if status != "in_progress" {
			update["rawOutput"] = map[string]int{"exit_code": exit}
		}
		return s.session.Report(update)
	}
}

func (s *setup) advance(ctx context.Context, progress nodelink.SetupProgress) (access nodelink.SetupAccess, err error) {
	err = s.node.gateway.post(ctx, s.route, progress, &access)
	return access, err
}
