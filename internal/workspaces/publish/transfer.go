package publish

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/gitpack"
)

const (
	uploadPack  = "git-upload-pack"
	receivePack = "git-receive-pack"
	headsPrefix = "refs/heads/"
	defaultRef  = "HEAD"
)

// fetcher downloads single commits and objects with version 2 of Git's protocol.
type fetcher struct {
	remote
	format  string // as the server names it, or empty
	filters bool   // the server can leave out files
}

func (r *remote) openFetcher(ctx context.Context) (*fetcher, error) {
	f, supported := &fetcher{remote: *r}, false
	var err error
	f.url, err = r.advertise(ctx, uploadPack, func(line string) {
		switch name, value, _ := strings.Cut(line, "="); name {
		case "fetch":
			features := strings.Fields(value)
			supported, f.filters = slices.Contains(features, "shallow"), slices.Contains(features, "filter")
		case "object-format":
			f.format = value
		}
	})
	if err == nil && !supported {
		err = fault.New(fault.RevisionNotPublishable, "%s does not serve version 2 of Git's protocol", r.url.Host)
	}
	return f, err
}

func (f *fetcher) command(ctx context.Context, name string, arguments []string) (io.ReadCloser, error) {
	var body strings.Builder
	body.WriteString(packet("command=" + name + "\n"))
	if f.format != "" {
		body.WriteString(packet("object-format=" + f.format + "\n"))
	}
	body.WriteString(delimiterPacket)
	for _, argument := range arguments {
		body.WriteString(packet(argument + "\n"))
	}
	body.WriteString(flushPacket)
	return f.call(ctx, uploadPack, "fetch from "+f.url.Redacted(), strings.NewReader(body.String()), int64(body.Len()))
}

// findBranch returns the name and commit of a branch, or for defaultRef of the default branch. The
// commit is empty if there is no such branch.
func (f *fetcher) findBranch(ctx context.Context, ref string) (name, commit string, _ error) {
	if ref != defaultRef {
		ref = headsPrefix + strings.TrimPrefix(ref, headsPrefix)
	}
	body, err := f.command(ctx, "ls-refs", []string{"symrefs", "ref-prefix " + ref})
	if err != nil {
		return "", "", err
	}
	defer body.Close()
	name = ref
	err = f.readLines(body, "list the branches of "+f.url.Redacted(), func(line string) {
		if fields := strings.Split(line, " "); len(fields) > 1 && fields[1] == ref && gitpack.IsID(fields[0]) {
			commit = fields[0]
			if target, ok := strings.CutPrefix(fields[len(fields)-1], "symref-target:"); ok {
				name = target
			}
		}
	})
	return strings.TrimPrefix(name, headsPrefix), commit, err
}

// fetch adds the objects that a store lacks. Commits come with their trees, but without their history
// and, if the server can, without their files. It returns a refusal if the server lacks one of them.
func (f *fetcher) fetch(ctx context.Context, store *gitpack.Store, t gitpack.Type, ids ...string) error {
	var arguments []string
	for _, id := range ids {
		if t == gitpack.Commit || store.Get(id) == nil {
			arguments = append(arguments, "want "+id)
		}
	}
	if len(arguments) == 0 {
		return nil
	}
	if t == gitpack.Commit {
		arguments = append(arguments, "deepen 1")
	}
	if f.filters {
		arguments = append(arguments, "filter blob:none")
	}
	body, err := f.command(ctx, "fetch", append(arguments, "ofs-delta", "no-progress", "done"))
	if err != nil {
		return err
	}
	defer body.Close()
	in := newPackets(body)
	for line := []byte(nil); err == nil && strings.TrimSpace(string(line)) != "packfile"; {
		line, err = in.next()
	}
	if err == nil {
		_, err = store.Add(ctx, &sideband{packets: in})
	}
	if err == nil || errors.Is(err, gitpack.ErrTooLarge) || errors.As(err, new(refusal)) {
		return err
	}
	return f.connectError(err, "fetch from "+f.url.Redacted())
}

// pusher updates one branch.
type pusher struct {
	remote
	ref          string
	head         string // of the branch; empty if it does not exist
	obstacle     string // a branch beside which Git cannot store this one, as "a" is for "a/b"
	capabilities []string
}

func (r *remote) openPusher(ctx context.Context, branch string) (*pusher, error) {
	p := &pusher{remote: *r, ref: headsPrefix + branch}
	var err error
	p.url, err = r.advertise(ctx, receivePack, func(line string) {
		line, capabilities, first := strings.Cut(line, "\x00")
		if first {
			p.capabilities = strings.Fields(capabilities)
		}
		if id, ref, _ := strings.Cut(line, " "); ref == p.ref && gitpack.IsID(id) {
			p.head = id
		} else if strings.HasPrefix(p.ref, ref+"/") || strings.HasPrefix(ref, p.ref+"/") {
			p.obstacle = strings.TrimPrefix(ref, headsPrefix)
		}
	})
	return p, err
}

// push sends a pack and moves the branch to commit, provided that it is still at p.head.
func (p *pusher) push(ctx context.Context, commit string, pack io.Reader, size int64) error {
	what := "push " + strings.TrimPrefix(p.ref, headsPrefix) + " to " + p.url.Redacted()
	capabilities := "report-status side-band-64k"
	if !slices.Contains(p.capabilities, "report-status") || !slices.Contains(p.capabilities, "side-band-64k") {
		return fault.New(fault.RevisionNotPublishable, "%s: the server does not report the result of a push", what)
	}
	if len(commit) == 64 {
		capabilities += " object-format=sha256"
	}
	command := packet(cmp.Or(p.head, strings.Repeat("0", len(commit)))+" "+commit+" "+p.ref+"\x00"+capabilities) + flushPacket
	body, err := p.call(ctx, receivePack, what, io.MultiReader(strings.NewReader(command), pack), int64(len(command))+size)
	if err != nil {
		return err
	}
	defer body.Close()
	report := &sideband{packets: newPackets(io.LimitReader(body, 16<<20))}
	accepted, reason := false, ""
	err = p.readLines(report, what, func(line string) {
		if rejected, ok := strings.CutPrefix(line, "ng "+p.ref+" "); ok {
			reason = rejected
		}
		accepted = accepted || line == "ok "+p.ref
	})
	switch {
	case accepted:
		return nil
	case reason == "" && len(report.messages) == 0:
		return cmp.Or(err, p.connectError(io.ErrUnexpectedEOF, what))
	}
	return fault.New(fault.PushRejected, "%s: %s", what, p.quote(cmp.Or(reason, "failed")+": "+string(report.messages)))
}
