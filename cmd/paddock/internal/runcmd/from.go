package runcmd

import (
	"context"

	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
)

// draftFrom sets the prompt of r from an issue or a pull request, and its source unless flags name one.
// The instructions are optional, so standard input is read only for the argument "-".
func (s session) draftFrom(ctx context.Context, url string, args []string, lines *lineReader, r *workspaces.RunRequest) (err error) {
	in := workspaces.DraftRunRequest{From: url, Credential: r.Credential}
	if len(args) > 0 && args[0] != "" {
		if in.Instructions, err = s.readMessage(ctx, "prompt", args, lines); err != nil {
			return err
		}
	}
	if err := cli.RequireUTF8("--from", url); err != nil {
		return err
	}
	draft, err := s.api.DraftRun(ctx, in)
	if err != nil {
		return err
	}
	s.Warn(draft.Warnings)
	switch r.Prompt = draft.Prompt; {
	case r.Repository != "" || r.Resume != "":
	case r.Ref != "":
		r.Repository = draft.Repository
	case draft.Resume != "":
		r.Resume = draft.Resume
		s.screen.statusf("Resuming run %s, which published this pull request\n", draft.Resume)
	default:
		r.Repository, r.Ref = draft.Repository, draft.Ref
	}
	return nil
}
