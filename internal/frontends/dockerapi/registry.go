package dockerapi

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
	"github.com/paddock-dev/paddock/internal/sandboxes/containerlink"
)

// The labels of a container's sandbox.
const (
	labelKind    = containerlink.Label // kindCreating or kindContainer
	labelID      = "paddock.docker.id"
	labelName    = containerlink.LabelName
	labelImage   = containerlink.LabelImage
	labelExit    = containerlink.LabelExit
	labelFailed  = containerlink.LabelFailed
	labelNetwork = "paddock.docker.network" // see Server.join
	labelRemoved = "paddock.docker.removed" // the exit code; set before a removal, so that other servers do not take it for a failure
)

// The values of labelKind. A sandbox keeps the first if its server stops during the create. No server lists or renews
// such a sandbox, so it is abandoned.
const (
	kindCreating  = "creating"
	kindContainer = "container"
)

const (
	lifetime      = 10 * time.Minute // of a container that no server renews
	renewInterval = 30 * time.Second
	// adoptTimeout is how long a list waits for the guest of a container that another server has created.
	adoptTimeout = 10 * time.Second
	maxParallel  = 16 // calls of one list or one renewal
)

var idPrefixPattern = lazyregexp.New(`^[0-9a-f]{1,64}$`)

// sandboxName returns the name of a container's sandbox. The master keeps it unique, but allows fewer characters than Docker.
func sandboxName(container string) string { return "docker-" + digest([]byte(container))[:24] }

// known returns the containers that this server has seen, including those that have failed.
func (s *Server) known() []*container {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.containers))
}

func (s *Server) knownByID(id string) *container {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.containers[id]
}

// register starts to follow a container. If the server knows it already, it returns that one instead.
func (s *Server) register(c *container) *container {
	s.mu.Lock()
	defer s.mu.Unlock()
	if first := s.containers[c.id]; first != nil {
		c.cancel()
		return first
	}
	s.containers[c.id] = c
	go c.watch()
	return c
}

// sandboxes lists those of the tenant's containers that contain text in a label. It takes over the failures that other
// servers have noted.
func (s *Server) sandboxes(ctx context.Context, text string) ([]client.Sandbox, error) {
	q := client.SandboxQuery{Tenant: s.tenant, Labels: map[string]string{labelKind: kindContainer}, Search: text}
	list, err := retry(ctx, patience, func() ([]client.Sandbox, error) { return s.API.ListSandboxes(ctx, q) })
	list = slices.DeleteFunc(list, func(sandbox client.Sandbox) bool { return !isContainer(&sandbox) })
	for _, sandbox := range list {
		switch c, failure := s.knownByID(sandbox.Labels[labelID]), sharedFailure(&sandbox); {
		case c == nil:
		case failure != nil:
			_ = c.lose(failure) // later calls report it
		case c.isAsleep() && !isAsleep(&sandbox): // Another server has woken it.
			c.setAsleep(false)
		}
	}
	return list, err
}

// isContainer reports whether a sandbox holds a container. A copy of such a sandbox has the labels, but not the name.
func isContainer(sandbox *client.Sandbox) bool {
	return !hasEnded(sandbox) && sandbox.Labels[labelID] != "" && sandbox.Name == sandboxName(sandbox.Labels[labelName])
}

// find returns the container with an ID, a name or the start of an ID.
func (s *Server) find(ctx context.Context, ref string) (*container, error) {
	defer s.track()()
	c, sandbox, err := s.locate(ctx, ref)
	if c == nil && err == nil {
		c, err = s.adopt(ctx, sandbox)
	}
	if errors.Is(err, fault.NotFound) || errors.Is(err, errRemoved) { // Its create has not finished, or its removal has.
		return nil, noSuchContainer(ref)
	}
	if _, inDockersTerms := errors.AsType[*statusError](err); err != nil && !inDockersTerms {
		s.blame(ctx, fault.Clip(ref, maxNameLength), err)
	}
	return c, err
}

// locate returns either a container that the server knows, or the sandbox of one that it does not.
func (s *Server) locate(ctx context.Context, ref string) (*container, *client.Sandbox, error) {
	if c := s.knownByID(ref); c != nil {
		return c, nil, nil
	}
	name := strings.TrimPrefix(ref, "/")
	var lost *container // Another container may have taken its name.
	for _, c := range s.known() {
		switch isPrefix := len(ref) >= 12 && strings.HasPrefix(c.id, ref); {
		case c.name != name && !isPrefix:
		case c.isAsleep(): // Nothing watches it, so it may be gone.
		case c.failed() == nil:
			return c, nil, nil
		default:
			lost = c
		}
	}
	sandbox, err := s.findSandbox(ctx, name)
	switch {
	case err != nil:
		return nil, nil, err
	case sandbox != nil:
		return s.knownByID(sandbox.Labels[labelID]), sandbox, nil
	case lost != nil:
		return lost, nil, nil
	}
	return nil, nil, noSuchContainer(ref)
}

// findSandbox asks the master for the sandbox of a container. It returns nil if there is none.
func (s *Server) findSandbox(ctx context.Context, ref string) (*client.Sandbox, error) {
	if !namePattern.MatchString(ref) && !idPrefixPattern.MatchString(ref) {
		return nil, nil
	}
	sandbox, err := retry(ctx, patience, func() (*client.Sandbox, error) { return s.API.FindSandbox(ctx, sandboxName(ref)) })
	switch {
	case err == nil && isContainer(sandbox):
		return sandbox, nil
	case err != nil && !errors.Is(err, fault.SandboxNotFound):
		return nil, err
	case !idPrefixPattern.MatchString(ref):
		return nil, nil
	}
	list, err := s.sandboxes(ctx, ref)
	list = slices.DeleteFunc(list, func(sandbox client.Sandbox) bool { return !strings.HasPrefix(sandbox.Labels[labelID], ref) })
	switch {
	case err != nil || len(list) == 0:
		return nil, err
	case len(list) > 1:
		return nil, invalid("multiple IDs found with provided prefix: %s", ref)
	}
	return &list[0], nil
}

// adopt starts to follow a container that another server has created. The error is fault.NotFound if its create has not finished.
func (s *Server) adopt(ctx context.Context, listed *client.Sandbox) (*container, error) {
	if listed.Labels[labelKind] != kindContainer {
		return nil, fault.NotFound
	}
	sandbox, err := retry(ctx, patience, func() (*client.Sandbox, error) { return s.API.GetSandboxWithTokens(ctx, listed.SandboxID) })
	if err != nil {
		return nil, err
	}
	c := s.newContainer(sandbox)
	record, complete := notedRecord(sandbox)
	c.rest.asleep = c.load(record) == nil && complete
	if failure := sharedFailure(sandbox); failure != nil {
		_ = c.fail(failure) // later calls report it
	} else if !c.rest.asleep {
		if err := c.connect(ctx, containerlink.PathInspect, struct{}{}); err != nil {
			c.cancel()
			return nil, err
		}
	}
	return s.register(c), nil
}

// all returns the tenant's containers, newest first. Clients inspect each one that a list has, and give up at an
// error, so it leaves out those that have failed or do not respond. Unless stopped is set, it may leave out stopped ones too.
func (s *Server) all(ctx context.Context, stopped bool) ([]*container, error) {
	list, err := s.sandboxes(ctx, "")
	if err != nil {
		return nil, err
	}
	list = slices.DeleteFunc(list, func(sandbox client.Sandbox) bool { return !stopped && isAsleep(&sandbox) })
	found := make([]*container, len(list))
	var group errgroup.Group
	group.SetLimit(maxParallel)
	for i, sandbox := range list {
		found[i] = s.knownByID(sandbox.Labels[labelID])
		if state, noted := notedState(&sandbox); found[i] != nil && noted && isAsleep(&sandbox) && state.Exits > found[i].current().Exits {
			state.Version = found[i].current().Version
			found[i].observe(state)
		}
		if found[i] != nil || sandbox.Unreachable {
			continue
		}
		group.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, adoptTimeout)
			defer cancel()
			found[i], _ = s.adopt(ctx, &sandbox) // see above
			return nil
		})
	}
	_ = group.Wait() // never fails
	found = slices.DeleteFunc(found, func(c *container) bool { return c == nil || c.isSpent() })
	slices.SortFunc(found, func(a, b *container) int { return b.Created.Compare(a.Created) })
	return found, nil
}

// renew postpones the expiry of the tenant's containers, except those that have failed or exited. It also keeps the
// server's images, and forgets old execs.
func (s *Server) renew(ctx context.Context) {
	s.pruneExecs()
	s.renewHolds(ctx)
	list, err := s.sandboxes(ctx, "")
	var group errgroup.Group
	group.SetLimit(maxParallel)
	for _, sandbox := range list {
		if c := s.knownByID(sandbox.Labels[labelID]); c != nil && (c.failed() != nil || status(c.current()) == "exited") || sharedFailure(&sandbox) != nil || sandbox.Status != client.SandboxRunning {
			continue
		}
		group.Go(func() error {
			_, err := s.API.RefreshSandbox(ctx, client.RefreshRequest{SandboxID: sandbox.SandboxID})
			if transient(err) {
				return err
			}
			return nil // It may have been removed.
		})
	}
	if err = errors.Join(err, group.Wait()); err != nil && ctx.Err() == nil {
		s.Warn("containers expire unless a later renewal succeeds: " + err.Error())
	}
}

// isSpent reports whether the container has failed, or has exited with --rm and has no client here that would remove it.
func (c *container) isSpent() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.phase.isFailure() || c.phase == seen && c.Host.AutoRemove && c.state.Exits > 0 && !c.state.Running
}
