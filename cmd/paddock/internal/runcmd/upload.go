package runcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/gitrepo"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/localfs"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/workspaces/gitsource"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

const fileScheme = "file://"

// remoteLike matches git's short form of an ssh URL, and a URL without its scheme.
var remoteLike = regexp.MustCompile(`^([^/]+:|[\w-]+(\.[\w-]+)+/)`)

// isURL reports whether the server has to fetch a repository. It never opens a caller's path.
func isURL(repository string) bool {
	return strings.Contains(repository, "://") && !strings.HasPrefix(repository, fileScheme)
}

// localPath returns the directory that --repo names.
func localPath(repository string) (string, error) {
	dir, err := filepath.Abs(cmp.Or(strings.TrimPrefix(repository, fileScheme), "."))
	if err != nil {
		return "", err
	}
	const remedy = "pass an https:// URL, or the path of a local clone"
	switch _, err := os.Stat(dir); {
	case err != nil && filepath.VolumeName(repository) == "" && remoteLike.MatchString(repository): // not shown, because it may contain a password
		return "", &fault.Error{Code: fault.InvalidInput, Message: "--repo is neither a directory nor an https:// URL", Remedy: remedy}
	case err != nil:
		return "", &fault.Error{Code: fault.InvalidInput, Message: "--repo " + repository + " is not a Git repository", Cause: err, Remedy: remedy}
	}
	return dir, nil
}

// uploadBranch uploads the branch in dir that r starts from, and returns its URL and the branch's name.
func (s session) uploadBranch(ctx context.Context, dir string, r workspaces.RunRequest) (url, branch string, err error) {
	repo, err := gitrepo.Open(ctx, dir)
	if err != nil {
		return "", "", withRemedy(err, fault.InvalidInput, "pass an https:// URL or the path of a clone with --repo")
	}
	source, err := repo.Source(ctx, r.Ref)
	if err != nil {
		return "", "", err
	}
	if r.Resume == "" { // a resumed run inherits them
		if err := s.checkAgentAndModel(ctx, r); err != nil {
			return "", "", err
		}
	}
	if len(source.Untracked) > 0 {
		s.Warnf("%s has untracked files, which are not uploaded until you commit them: %s", dir, gitsource.ListPaths(source.Untracked))
	}
	url, err = s.uploadSource(ctx, source, dir)
	return url, source.Branch, err
}

func (s session) uploadSource(ctx context.Context, source gitrepo.Source, dir string) (url string, _ error) {
	scratch, err := localfs.TempFile("paddock-")
	if err != nil {
		return "", err
	}
	defer scratch.Close()
	export := gitrepo.NewExport(s.api, scratch, func(format string, args ...any) {
		s.screen.overProgress(func(io.Writer) { s.Warnf(format, args...) })
	})
	start := time.Now()
	stop := s.screen.showProgress(func() string {
		return fmt.Sprintf("Uploading: %s packed after %s", sandbox.FormatBytes(export.Packed.Load()), time.Since(start).Round(time.Second))
	})
	size, err := export.Prepare(ctx, source)
	if stop(); err != nil {
		return "", err
	}
	amount := sandbox.FormatBytes(size)
	if size == 0 {
		amount = "nothing new"
	}
	s.screen.statusf("Uploading %s at %.12s from %s (%s)\n", source.Branch, source.Commit, dir, amount)
	defer s.screen.showProgress(func() string {
		sent := export.Sent.Load()
		return fmt.Sprintf("Uploading: %s of %s (%d%%)", sandbox.FormatBytes(sent), sandbox.FormatBytes(size), 100*sent/max(size, 1))
	})()
	return export.Send(ctx)
}

// checkAgentAndModel applies the server's rules of choice, so that a mistake does not cost an upload.
func (s session) checkAgentAndModel(ctx context.Context, r workspaces.RunRequest) error {
	listedAgents, err := s.api.ListAgents(ctx)
	if err != nil {
		return err
	}
	var agents []*workspace.Agent
	for _, listed := range listedAgents {
		agent := &workspace.Agent{RegistryEntry: workspace.RegistryEntry{Name: listed.Name}}
		for _, p := range listed.Protocols {
			agent.Protocols = append(agent.Protocols, workspace.Protocol(p))
		}
		agents = append(agents, agent)
	}
	agent, err := workspace.ChooseAgent(agents, r.Agent)
	if err != nil {
		return err
	}
	listedModels, err := s.api.ListModels(ctx)
	if err != nil {
		return err
	}
	var models []*workspace.Model
	for _, m := range listedModels {
		spec := workspace.ModelSpec{Protocol: workspace.Protocol(m.Protocol), Provider: m.Provider, BaseURL: m.BaseURL}
		models = append(models, &workspace.Model{RegistryEntry: workspace.RegistryEntry{Name: m.Name}, ModelSpec: spec})
	}
	_, err = agent.ChooseModel(models, r.Model)
	return err
}

// withRemedy replaces the remedy of a local error that has the given code.
func withRemedy(err error, code *fault.Code, remedy string) error {
	if e, ok := errors.AsType[*fault.Error](err); ok && e.Code == code {
		e.Remedy = remedy
	}
	return err
}
