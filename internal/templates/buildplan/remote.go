package buildplan

import (
	"cmp"
	_ "embed"
	"net/url"
	"path"
	"strconv"
	"strings"

	"github.com/moby/buildkit/frontend/dockerfile/instructions"

	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

// CloneDir is where Remote.Clone puts the repository, in a stage that is then discarded.
const CloneDir = "/.paddock-clone"

var (
	//go:embed clone.sh
	cloneScript string

	// remote matches URLs and the SSH addresses of Git.
	remote         = lazyregexp.New(`^([a-z][a-z0-9+]*://|git@[^/]+:)`)
	urlCredentials = lazyregexp.New(`://[^/\s]*@`)
	fileChecksum   = lazyregexp.New(`^sha256:[0-9a-f]{64}$`)
	commitPrefix   = lazyregexp.New(`^[0-9a-f]{0,40}$`)
)

// Remote is a source of ADD that is a URL.
type Remote struct {
	URL      *url.URL // it may hold credentials; messages use String
	Checksum string   // of a file, as sha256:HEX
	Unpack   bool     // extract the file if it is a tar archive
	Pinned   bool     // a checksum or a commit identifies the contents
	After    int      // the number of local sources before it

	// Clone is set for a Git repository, and Dir is the directory of it to copy.
	Clone *Run
	Dir   string
}

// String returns the URL without the parts that may be secret.
func (r Remote) String() string {
	return oneLine(r.URL.Scheme+"://"+r.URL.Host+r.URL.EscapedPath(), maxText)
}

// parseRemote parses a source of add, which is nil for a COPY.
func parseRemote(source string, add *instructions.AddCommand) (Remote, error) {
	u, err := url.Parse(source)
	switch {
	case add == nil:
		return Remote{}, invalid("the source of COPY cannot be a URL: use ADD")
	case strings.HasPrefix(source, "git@") || strings.HasPrefix(source, "ssh://"):
		return Remote{}, unsupported("a build has no SSH agent: use the repository's https:// URL, with the secret GIT_AUTH_TOKEN if it is private")
	case err != nil || u.Hostname() == "":
		return Remote{}, invalid("the source is not a valid URL")
	case u.Scheme != "http" && u.Scheme != "https" && u.Scheme != "git":
		return Remote{}, unsupported("ADD does not support %s:// URLs: download the file in a RUN step", u.Scheme)
	case u.Scheme == "git" || strings.HasSuffix(u.Path, ".git"):
		return parseRepository(u, add)
	case add.Checksum != "" && !fileChecksum.MatchString(add.Checksum):
		return Remote{}, invalid("the checksum %q is not sha256: and 64 hexadecimal digits in lower case", add.Checksum)
	}
	return Remote{URL: u, Checksum: add.Checksum, Pinned: add.Checksum != "", Unpack: add.Unpack != nil && *add.Unpack}, nil
}

// parseRepository reads a Git URL, whose options are in its fragment, as REF:DIR, or in its query.
func parseRepository(u *url.URL, add *instructions.AddCommand) (_ Remote, err error) {
	ref, dir, _ := strings.Cut(u.Fragment, ":")
	query := u.Query()
	take := func(key string) string {
		defer query.Del(key)
		return query.Get(key)
	}
	flag := func(key string, value bool) string {
		if query.Has(key) && err == nil {
			value, err = strconv.ParseBool(cmp.Or(take(key), "true"))
		}
		return strconv.FormatBool(value)
	}
	if branch := take("branch"); branch != "" {
		ref = "refs/heads/" + branch
	} else if tag := take("tag"); tag != "" {
		ref = "refs/tags/" + tag
	}
	ref, dir = cmp.Or(ref, take("ref"), "HEAD"), cmp.Or(dir, take("subdir"))
	commit := cmp.Or(add.Checksum, take("checksum"), take("commit"))
	keep, submodules := flag("keep-git-dir", add.KeepGitDir != nil && *add.KeepGitDir), flag("submodules", true)
	switch {
	case err != nil || len(query) > 0:
		return Remote{}, invalid("the query of a Git URL may have one of ref, branch and tag, and subdir, checksum, keep-git-dir=BOOL and submodules=BOOL")
	case !commitPrefix.MatchString(commit):
		return Remote{}, invalid("the checksum %q is not the ID of a commit", commit)
	}
	origin := u.Scheme + "://" + u.Host
	password, _ := u.User.Password()
	return Remote{
		URL: u, Dir: path.Clean("/" + dir), Pinned: len(commit) == 40 || len(ref) == 40 && commitPrefix.MatchString(ref),
		Clone: &Run{
			Command: []string{"/bin/sh", "-ec", cloneScript, "sh", CloneDir, origin, u.EscapedPath(), ref, commit, keep, submodules}, Dir: "/",
			Env:     []string{"CLONE_USER=" + u.User.Username(), "CLONE_PASSWORD=" + password},
			Secrets: []Secret{{ID: "GIT_AUTH_TOKEN", Env: "CLONE_PASSWORD"}, {ID: "GIT_AUTH_TOKEN." + u.Host, Env: "CLONE_PASSWORD"}},
		},
	}, nil
}
