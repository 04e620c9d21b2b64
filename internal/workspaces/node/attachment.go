package node

import (
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/workspaces/savedwork"
)

// attachment describes how to produce the work that is not on the Revision's branch. Its files are streamed
// into the bundle, so they need no disk space.
type attachment struct {
	Manifest savedwork.Manifest      `json:"manifest"`
	Files    map[string]attachedFile `json:"files"`
}

// attachedFile is the file at Path, or else a pack of Revisions.
type attachedFile struct {
	Size      int64       `json:"size"`
	Path      []byte      `json:"path,omitempty"`   // it may not be UTF-8
	SHA256    string      `json:"sha256,omitempty"` // of the file at Path
	Store     objectStore `json:"store,omitzero"`
	Revisions []string    `json:"revisions,omitempty"`
}

func (a *attachment) manifest() *savedwork.Manifest {
	if a == nil {
		return nil
	}
	return &a.Manifest
}

func (d *delivery) attachmentPath() string { return filepath.Join(d.dir, "attachment.json") }

// attach returns nil if the branch has all of the work.
func (s *saver) attach(ctx context.Context) (*attachment, error) {
	a := &attachment{Manifest: savedwork.Manifest{Commits: s.commits}, Files: map[string]attachedFile{}}
	root := s.repositories[0]
	for _, r := range s.repositories {
		if err := s.tolerate(ctx, "The reflog of "+r.name(), r.nameDetached(ctx)); err != nil {
			return nil, err
		}
		err := r.attachPack(ctx, a)
		if (exitedWith(err, 128) || a.Files[r.Pack].Size > maxClonedHistory) && len(r.clonedTips()) > 0 { // a partial clone fails
			if err = r.cutClonedHistory(ctx); err == nil {
				err = r.attachPack(ctx, a)
			}
		}
		if exitedWith(err, 128) {
			if err = r.dropDamagedRefs(ctx); err == nil {
				err = r.attachPack(ctx, a)
			}
		}
		if err != nil {
			clear(r.Refs)
			if err := s.tolerate(ctx, "The other work in "+r.name(), err); err != nil {
				return nil, err
			}
		}
		if r == root || len(r.Refs) > 0 {
			if err := s.tolerate(ctx, "The LFS content of "+r.name(), r.attachLFS(ctx, a)); err != nil {
				return nil, err
			}
			a.Manifest.Repositories = append(a.Manifest.Repositories, &r.Repository)
		}
	}
	// A resumed run continues on the branch that the agent switched to.
	if switched := root.main.Branch != root.start.Branch && root.main.Files != s.BaseCommit; len(a.Files) == 0 && !switched {
		a = nil
	}
	return a, nil
}

// attachPack attaches the objects of the saved names that neither the source nor the branch has.
func (r *savedRepository) attachPack(ctx context.Context, a *attachment) error {
	if len(r.Refs) == 0 {
		return nil
	}
	g, tips, known := r.git(), distinct(slices.Collect(maps.Values(r.Refs))), slices.Clone(r.start.Upstream)
	if r.Source == "." {
		known = append(known, r.main.Files)
	}
	commits, err := g.peel(ctx, slices.Concat(tips, known))
	if err != nil {
		return err
	}
	for i, id := range known {
		known[i] = commits[id]
	}
	pack := attachedFile{Store: r.store, Revisions: revisions(tips, distinct(known))}
	graph, err := g.commitGraph(ctx, pack.Revisions)
	if err != nil {
		return err
	}
	measured, err := measure("", io.Discard, func(w io.Writer) error { return r.saver.writeAttached(ctx, w, pack) })
	if err != nil {
		return err
	}
	needs := slices.Concat(slices.Collect(maps.Values(graph))...)
	for _, id := range tips {
		needs = append(needs, commits[id])
	}
	r.Needs = slices.DeleteFunc(distinct(needs), func(id string) bool { return graph[id] != nil })
	r.Shallow = slices.DeleteFunc(distinct(r.Shallow, r.dir.shallowCommits()), func(id string) bool { return graph[id] == nil })
	r.Pack, pack.Size = fmt.Sprintf("%d.pack", len(a.Manifest.Repositories)), int64(measured.Size)
	a.Files[r.Pack] = pack
	return nil
}

// maxClonedHistory is the largest pack that includes what the run only cloned.
const maxClonedHistory = 64 << 20

// cutClonedHistory makes the saved history of a clone start where the run's own commits do.
func (r *savedRepository) cutClonedHistory(ctx context.Context) error {
	own, err := r.git().commitGraph(ctx, revisions(r.tips(), r.clonedTips()))
	if err != nil {
		return err
	}
	commits, err := r.git().peel(ctx, r.tips())
	if err != nil {
		return err
	}
	edge := slices.Concat(slices.Collect(maps.Values(own))...)
	for name, id := range r.Refs {
		if own[commits[id]] == nil && (strings.HasPrefix(name, "tags/") || strings.HasPrefix(name, "other/remotes/")) {
			delete(r.Refs, name)
		} else {
			edge = append(edge, commits[id])
		}
	}
	r.Shallow = distinct(r.dir.shallowCommits(), slices.DeleteFunc(edge, func(id string) bool { return own[id] != nil }))
	r.store.Shallow = filepath.Join(r.saver.scratchRepository(r.Format), "shallow"+filepath.Base(r.tempFile()))
	r.saver.warn("The history that %s was cloned with is large or incomplete, so only its files and new commits were saved.", r.name())
	var lines strings.Builder
	for _, id := range r.Shallow {
		lines.WriteString(id + "\n")
	}
	return os.WriteFile(r.store.Shallow, []byte(lines.String()), 0o644)
}

// dropDamagedRefs removes the saved names whose objects are incomplete.
func (r *savedRepository) dropDamagedRefs(ctx context.Context) error {
	for _, name := range r.Names() {
		err := r.git().run(ctx, "cat-file", "-t", r.Refs[name])
		if err == nil {
			_, err = r.git().pipe(ctx, revisions([]string{r.Refs[name]}, r.start.Upstream), "\n", "rev-list", "--objects", "--quiet", "--ignore-missing", "--stdin")
		}
		if err != nil {
			delete(r.Refs, name)
			if err := r.saver.tolerate(ctx, fmt.Sprintf("The ref %q of %s", name, r.name()), err); err != nil {
				return err
			}
		}
	}
	return nil
}

func (d *delivery) writeAttached(ctx context.Context, w io.Writer, f attachedFile) error {
	if f.Path == nil {
		input := strings.NewReader(strings.Join(f.Revisions, "\n") + "\n")
		return d.packingGit(f.Store).stream(ctx, input, w, "pack-objects", "--quiet", "--revs", "--delta-base-offset", "--stdout")
	}
	file, err := d.node.user.openOwned(string(f.Path))
	if err != nil {
		return err
	}
	defer file.Close()
	copied, err := measure("", w, func(w io.Writer) error {
		_, err := io.Copy(w, file)
		return err
	})
	if err == nil && copied.SHA256 != f.SHA256 {
		return fmt.Errorf("%q changed while it was being saved", f.Path)
	}
	return err
}

// writeWithAttachment writes the bundle that create produces, with the snapshot's attachment.
func (d *delivery) writeWithAttachment(ctx context.Context, w io.Writer, create func(io.Writer) error) error {
	var a attachment
	if err := readJSON(d.attachmentPath(), &a); err != nil {
		return err
	}
	var files []savedwork.File
	for _, name := range slices.Sorted(maps.Keys(a.Files)) {
		f := a.Files[name]
		files = append(files, savedwork.File{Name: name, Size: f.Size, Write: func(w io.Writer) error { return d.writeAttached(ctx, w, f) }})
	}
	bundle, producer := io.Pipe()
	defer bundle.Close()
	go func() { _ = producer.CloseWithError(create(producer)) }() // it never fails; a nil error means EOF
	return savedwork.Attach(w, bundle, &a.Manifest, files)
}
