package imagebuild

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/templates/buildplan"
	"github.com/paddock-dev/paddock/internal/templates/rootfs/tarfile"
)

// gitImage clones the repositories of a stage that has no Git. It is a Docker Official Image.
const gitImage = "buildpack-deps:bookworm-scm"

// maxRemotes limits a build's URLs, each of which holds a file open until the build ends.
const maxRemotes = 1000

// addRemotes runs an ADD that has URLs. One that is not pinned is fetched in every build, and its
// contents decide whether the following steps are cached.
func (b *builder) addRemotes(ctx context.Context, s *stage, st step) (err error) {
	added := 0
	for _, r := range st.Copy.Remotes {
		if err := b.addLocal(ctx, s, st, st.Copy.Sources[added:r.After], nil); err != nil {
			return err
		}
		added = r.After
		st, op := st, *st.Copy
		st.Copy, op.Unpack = &op, r.Unpack
		fetch := func() ([]match, error) {
			if r.Clone != nil {
				return b.clone(ctx, s, st, r)
			}
			return b.download(ctx, r)
		}
		if r.Pinned {
			err = b.copyCached(ctx, s, st, copyKey(&op, s.key, "add", r.URL.String(), r.Checksum, r.Clone), fetch)
		} else if st.sources, err = fetch(); err == nil {
			err = b.copyFromContext(ctx, s, st)
		}
		if err != nil {
			return err
		}
	}
	return b.addLocal(ctx, s, st, st.Copy.Sources[added:], st.Copy.Inline)
}

// addLocal adds the sources between two URLs.
func (b *builder) addLocal(ctx context.Context, s *stage, st step, sources []string, inline []buildplan.File) (err error) {
	op := *st.Copy
	op.Sources, op.Inline = sources, inline
	if st.sources, err = b.contextSources(ctx, &op); err != nil || len(st.sources) == 0 {
		return err
	}
	return b.copyFromContext(ctx, s, st)
}

func (b *builder) download(ctx context.Context, r buildplan.Remote) ([]match, error) {
	failed := func(err error) error {
		if e, ok := errors.AsType[*url.Error](err); ok { // its text has the query
			err = e.Err
		}
		return cmp.Or[error](ctx.Err(), &fault.Error{
			Code: fault.BuildStepFailed, Message: fmt.Sprintf("download %s: %.300s", r, Printable(err.Error())),
			Remedy: "check the URL, its checksum and the build's network policy",
		})
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, r.URL.String(), nil)
	if err != nil {
		return nil, failed(err)
	}
	if header, ok := b.Secrets["HTTP_AUTH_HEADER_"+r.URL.Hostname()]; ok {
		req.Header.Set("Authorization", strings.TrimSpace(string(header)))
	} else if token, ok := b.Secrets["HTTP_AUTH_TOKEN_"+r.URL.Hostname()]; ok {
		req.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	}
	resp, err := b.HTTP.Do(req)
	if err != nil {
		return nil, failed(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode/100 != 2 {
		return nil, failed(fmt.Errorf("status %d %s", resp.StatusCode, http.StatusText(resp.StatusCode)))
	}
	out, err := b.spool.create(ctx)
	if err != nil {
		return nil, err
	}
	if _, err := io.Copy(out, resp.Body); err != nil {
		return nil, out.explain(failed(err))
	}
	stored, err := out.finish()
	if err != nil {
		return nil, err
	}
	if r.Checksum != "" && stored.Digest != r.Checksum {
		return nil, failed(fmt.Errorf("the file has the checksum %s, not %s", stored.Digest, r.Checksum))
	}
	b.Log(fmt.Sprintf("  downloaded %d bytes, %s", stored.Size, stored.Digest))
	i := newDir(0, 0)
	i.Type, i.Mode, i.Size, i.blob = tarfile.Regular, 0o600, stored.Size, out.file
	if modified, err := http.ParseTime(resp.Header.Get("Last-Modified")); err == nil && modified.Unix() > 0 {
		i.ModTime = modified
	}
	_, name := path.Split(path.Clean("/" + r.URL.Path))
	return []match{{name: cmp.Or(name, "__unnamed__"), node: &node{inode: i}}}, nil
}

// clone checks a repository out in a temporary stage, so that Git runs in a sandbox.
func (b *builder) clone(ctx context.Context, s *stage, st step, r buildplan.Remote) ([]match, error) {
	base, err := b.gitBase(ctx, s)
	if err != nil {
		return nil, err
	}
	temporary := &stage{key: base.key, force: true, layers: slices.Clone(base.layers)}
	if temporary.tree, err = base.tree.clone(); err != nil {
		return nil, err
	}
	s.closeSandbox(ctx) // a job has one at a time
	defer temporary.closeSandbox(ctx)
	if err := b.run(ctx, temporary, step{Step: st.Step, Op: buildplan.Op{Run: r.Clone}}); err != nil {
		return nil, err
	}
	root, err := temporary.tree.find(buildplan.CloneDir, "the sandbox")
	if err != nil {
		return nil, err
	}
	return selectSources(ctx, &tree{root: root, budget: b.budget}, &buildplan.Copy{Sources: []string{r.Dir}, Exclude: st.Copy.Exclude}, "the repository")
}

// gitBase returns a loaded stage that has Git: s if possible, and otherwise gitImage.
func (b *builder) gitBase(ctx context.Context, s *stage) (*stage, error) {
	if err := b.load(ctx, s); err != nil {
		return nil, err
	}
	for dir := range strings.SplitSeq(strings.TrimPrefix(defaultPath, "PATH="), ":") {
		if _, git, _ := s.tree.resolve(dir+"/git", true); git != nil {
			return s, nil
		}
	}
	if b.git == nil { // not one of b.bases, whose files a stage may have taken over
		base, err := b.Inputs.Base(ctx, buildplan.Source{Kind: buildplan.FromImage, Ref: gitImage})
		if err != nil {
			return nil, fmt.Errorf("install git in an earlier step, because the image that would provide it is unavailable: %w", err)
		}
		b.git = b.baseStage(base)
	}
	return b.git, b.load(ctx, b.git)
}
