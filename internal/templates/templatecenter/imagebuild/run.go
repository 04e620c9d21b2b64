package imagebuild

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/templates/buildlink"
	"github.com/paddock-dev/paddock/internal/templates/buildplan"
)

const statusKilled = 137

func (b *builder) run(ctx context.Context, s *stage, st step) error {
	key, err := withBinds(ctx, keyOf(s.key, "run", st.Run), st.binds)
	if err != nil {
		return err
	}
	if cached, err := b.reuse(ctx, s, st, key); err != nil || cached {
		return err
	}
	c, err := b.command(st.Run)
	if err != nil {
		return err
	}
	if err := b.load(ctx, s); err != nil {
		return err
	}
	if st.Run.User == st.user.name { // otherwise the step names its own, which the guest checks
		if err := st.user.check(s.tree); err != nil {
			return err
		}
	}
	if err := b.prepareSandbox(ctx, s, st); err != nil {
		return err
	}
	status, err := s.sandbox.Run(ctx, c, b.output)
	last := b.output.endStep()
	if err != nil {
		return err
	}
	if status != 0 {
		return b.failure(ctx, s, st, status, last)
	}
	var l Layer
	omitted, err := s.sandbox.Changes(ctx, func(r io.Reader) (err error) {
		l, err = b.addLayer(ctx, s, r, nil)
		return err
	})
	if omitted != "" {
		b.Log("  a build does not keep " + Printable(omitted))
	}
	if s.sent = len(s.layers); err == nil {
		b.cacheStep(ctx, s, key, l)
	}
	return err
}

// command adds the values of its secrets to a RUN.
func (b *builder) command(r *buildplan.Run) (buildlink.Command, error) {
	c := buildlink.Command{Args: r.Command, Env: slices.Clone(r.Env), Dir: r.Dir, User: r.User, Script: r.Script, Caches: r.Caches, CacheOptions: r.CacheOptions}
	for _, m := range r.Binds {
		c.Binds = append(c.Binds, m.Target)
	}
	for _, s := range r.Secrets {
		data, given := b.Secrets[s.ID]
		if !given && s.Required {
			return c, &fault.Error{Code: fault.BuildStepFailed, Message: fmt.Sprintf("the required secret %.100q was not given", s.ID), Remedy: "pass it with --secret"}
		}
		if given && s.Env != "" {
			c.Env = append(c.Env, s.Env+"="+string(data))
		}
		if given && s.Path != "" {
			c.Secrets = append(c.Secrets, buildlink.Secret{Path: s.Path, Data: data, Mode: s.Mode, UID: s.UID, GID: s.GID})
		}
	}
	return c, nil
}

// failure describes a command that failed, and keeps its sandbox if the user asked for that.
func (b *builder) failure(ctx context.Context, s *stage, st step, status int, last []string) error {
	message := fmt.Sprintf("%s exited with status %d", fault.Clip(Printable(st.Text), 200), status)
	if status == statusKilled {
		message += " (killed, possibly for lack of memory)"
	} else if strings.Contains(strings.ToLower(strings.Join(last, "\n")), "no space left on device") {
		message += " (the disk is full, or files have used up the memory)"
	}
	if b.Spec.DebugSeconds > 0 {
		// Without the step's secrets.
		if id, err := s.sandbox.Keep(ctx, buildlink.Command{Env: st.Run.Env, Dir: st.Run.Dir, User: st.Run.User}); err != nil {
			b.Log("  failed to keep the sandbox for debugging: " + fault.Describe(err).Message)
		} else {
			message += fmt.Sprintf("; sandbox %s is kept for debugging until it has been idle for %d s", id, b.Spec.DebugSeconds)
		}
	}
	if len(last) > 0 {
		message += "; its last output: " + fault.ClipEnd(strings.Join(last, " | "), maxFailureOutput)
	}
	return &fault.Error{Code: fault.BuildStepFailed, Message: message}
}
