package workspace

import (
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

const maxBranch = 200 // bytes

var (
	// branchPattern is stricter than Git, because a remedy quotes the name in a shell command.
	branchPattern = lazyregexp.New(`^[\pL\pN_][\pL\pM\pN_./+#@=,-]*$`)
	// badBranch matches what Git forbids, and names that it would read as another ref or as a commit.
	badBranch    = lazyregexp.New(`\.\.|//|/\.|\.lock(/|$)|[./]$|^(refs|heads|tags|remotes|origin)/|^([A-Z]+_)*HEAD$|^([0-9a-f]{40}|[0-9a-f]{64})$`)
	appIDPattern = lazyregexp.New(`^[A-Za-z0-9._]{1,64}$`)
)

// PublishOptions are a user's choices for a publication.
type PublishOptions struct {
	AllowCIChanges    bool   `json:",omitzero"`
	Disabled          bool   `json:",omitzero"` // a resumed run does not inherit publishing
	Branch            string `json:",omitzero"` // default: that of the resumed run, or one named after the run
	AllowConfidential bool   `json:",omitzero"`
}

// Check validates the choices for publishing r.
func (o PublishOptions) Check(r *Run, earlier Lineage) error {
	if b := o.Branch; b != "" && (len(b) > maxBranch || !branchPattern.MatchString(b) || badBranch.MatchString(b)) {
		return &fault.Error{
			Code: fault.InvalidInput, Message: "the name of the pull request's branch is not valid",
			Remedy: "use a branch name such as fix/footer: up to 200 bytes of letters, digits and _./+#@=,- that Git accepts, without refs/",
		}
	}
	// The description has the prompts of all these runs. Any publication of an issue, even one that failed, had the consent.
	for _, e := range append(Lineage{r}, earlier...) {
		if o.AllowConfidential || e.Publication != nil {
			break
		}
		if url := e.Options.Confidential; url != "" && !slices.ContainsFunc(earlier, func(p *Run) bool { return p.Publication != nil && p.Options.Confidential == url }) {
			return fault.New(fault.ConfidentialSource, "the run works on the confidential issue %s", url)
		}
	}
	return nil
}

// SetCommitter validates and sets the committer, which is empty or has the form "NAME <EMAIL>".
func (c *Credential) SetCommitter(committer string) error {
	if committer == "" {
		return nil
	}
	name, rest, _ := strings.Cut(committer, "<")
	email, closed := strings.CutSuffix(strings.TrimSpace(rest), ">")
	name = strings.Trim(name, ` "`)
	if !closed || !strings.Contains(email, "@") || strings.ContainsAny(name+email, "<>") || strings.Contains(email, " ") || checkName("", name) != nil || checkName("", email) != nil {
		return fault.New(fault.InvalidInput, `the committer must have the form "NAME <EMAIL>"`)
	}
	c.Committer = GitIdentity{Name: name, Email: email}
	return nil
}

// Address returns "NAME <EMAIL>", or "" for no identity.
func (g GitIdentity) Address() string {
	if g == (GitIdentity{}) {
		return ""
	}
	return g.Name + " <" + g.Email + ">"
}

// NewAppCredential validates the credential of a GitHub App. The caller checks and seals its private key.
func NewAppCredential(e RegistryEntry, host, username, forge, appID, key string) (*Credential, error) {
	const appUsername = "x-access-token"
	switch {
	case !appIDPattern.MatchString(appID):
		return nil, fault.New(fault.InvalidInput, "the App ID must be the number or the client ID from the App's settings")
	case forge != "github":
		return nil, fault.New(fault.InvalidInput, "the forge of a GitHub App must be github")
	case username != "" && username != appUsername:
		return nil, fault.New(fault.InvalidInput, "a GitHub App takes no username")
	case len(key) > maxSecret:
		return nil, fault.New(fault.InvalidInput, "the private key must have at most %d bytes", maxSecret)
	}
	c, err := newCredential(e, host, appUsername)
	if err == nil {
		c.AppID = appID
	}
	return c, err
}

// ChooseCommitter returns the committer of a run's commits: that of the credential that would publish
// them, or else that of the named one, which clones.
func ChooseCommitter(all []*Credential, name, repository string) GitIdentity {
	c, _ := ChoosePushCredential(all, "", name, repository) // the run need not be publishable
	if c == nil {
		if c, _ = ChooseCredential(all, name, repository); c == nil {
			return GitIdentity{}
		}
	}
	return c.Committer
}
