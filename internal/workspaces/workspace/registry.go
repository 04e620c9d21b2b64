package workspace

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/paddock-dev/paddock/internal/fault"
)

const (
	// MaxRegistered is how many models, Git credentials and agents a tenant may have, of each kind.
	MaxRegistered = 100
	// AgentNamespace is the prefix of the plugin ID of an added agent.
	AgentNamespace = "agent/"

	maxSecret = 8 << 10 // bytes
)

// Protocol is the family of APIs that a model serves.
type Protocol string

// The model protocols.
const (
	OpenAI    Protocol = "openai"
	Anthropic Protocol = "anthropic"
	Gemini    Protocol = "gemini"
)

func (p Protocol) check() error {
	if p != OpenAI && p != Anthropic && p != Gemini {
		return fault.New(fault.InvalidInput, "protocol %.64q must be %s, %s or %s", p, OpenAI, Anthropic, Gemini)
	}
	return nil
}

// RegistryEntry holds the fields common to models, Git credentials and agents.
type RegistryEntry struct {
	Tenant  TenantID
	Name    string
	Updated time.Time
}

// Sealed is an encrypted secret. The zero value means that there is none.
type Sealed struct {
	KeyID string // identifies the encryption key
	Data  []byte
}

// Credential is a Git credential for one host.
type Credential struct {
	RegistryEntry
	Host     string // lowercase, with a port unless that is 443
	Username string
	Password Sealed

	Forge     string `json:",omitzero"` // github, gitlab, gitea or empty
	AllowPush bool   `json:",omitzero"` // publishing may use it; a sandbox can only ever fetch

	AppID     string      `json:",omitzero"` // of a GitHub App, whose private key is then in Password
	Committer GitIdentity `json:",omitzero"` // of the commits that it publishes
}

// NewCredential validates a Git credential and normalizes its host. The caller seals the password.
func NewCredential(e RegistryEntry, host, username, password string) (*Credential, error) {
	c, err := newCredential(e, host, username)
	if err == nil && (password == "" || len(password) > maxSecret || !utf8.ValidString(password) || strings.ContainsFunc(password, unicode.IsControl)) {
		return nil, fault.New(fault.InvalidInput, "the password must be one line of 1 to %d bytes", maxSecret)
	}
	return c, err
}

func newCredential(e RegistryEntry, host, username string) (*Credential, error) {
	if httpsHost("https://"+host) == "bitbucket.org" { // its API tokens require a specific username
		username = cmp.Or(username, "x-bitbucket-api-token-auth")
	}
	username = cmp.Or(username, "git")
	u, badURL := url.Parse("https://" + host)
	switch err := cmp.Or(checkEntryName("credential", e.Name), checkName("the username", username)); {
	case err != nil:
		return nil, err
	case badURL != nil || !ValidID(host) || u.Host != host || u.Hostname() == "" || strings.HasSuffix(host, ":"):
		return nil, fault.New(fault.InvalidInput, "the host must be a name or an address with an optional port, such as github.com, and not a URL")
	case strings.Contains(username, ":"):
		return nil, fault.New(fault.InvalidInput, "the username must not contain a colon")
	}
	return &Credential{RegistryEntry: e, Host: httpsHost(u.String()), Username: username}, nil
}

// httpsHost returns the normalized host of an https URL, and "" for any other URL.
func httpsHost(address string) string {
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "https" {
		return ""
	}
	return strings.TrimSuffix(strings.ToLower(u.Host), ":443")
}

// ChooseCredential returns the credential for a repository: the named one, which must be for the
// repository's host, or else the only one for that host. It returns nil if there is none.
func ChooseCredential(all []*Credential, name, repository string) (*Credential, error) {
	host := httpsHost(repository)
	if name == "" {
		all = slices.DeleteFunc(slices.Clone(all), func(c *Credential) bool { return c.Host != host })
	}
	c, err := choose("credential", all, name, false)
	if c != nil && c.Host != host {
		return nil, fault.New(fault.CredentialHostMismatch, "credential %s is for https://%s, but the repository is %s", c.Name, c.Host, repository)
	}
	return c, err
}

// Agent is an uploaded agent package that a tenant's runs can use.
type Agent struct {
	RegistryEntry
	Version   string
	SHA256    string
	Protocols []Protocol // supported protocols; if empty, any is supported and a model is optional
}

// NewAgent validates an agent.
func NewAgent(e RegistryEntry, version, sha256 string, protocols []Protocol) (*Agent, error) {
	switch {
	case !pluginPattern.MatchString(AgentNamespace + e.Name):
		return nil, fault.New(fault.InvalidInput, "agent name %.64q must be 1 to 64 lowercase letters, digits and ._- and begin with a letter or digit", e.Name)
	case !sha256Pattern.MatchString(sha256):
		return nil, fault.New(fault.InvalidInput, "sha256 must be 64 lowercase hex digits")
	}
	err := checkName("the agent's version", version)
	for _, p := range protocols {
		err = cmp.Or(err, p.check())
	}
	if err != nil {
		return nil, err
	}
	return &Agent{RegistryEntry: e, Version: version, SHA256: sha256, Protocols: slices.Compact(slices.Sorted(slices.Values(protocols)))}, nil
}

// Plugin returns the agent as the plugin that a Node installs.
func (a *Agent) Plugin() *Plugin {
	return &Plugin{ID: AgentNamespace + a.Name, Version: a.Version, Universal: &Download{URL: UploadURL(a.SHA256), SHA256: a.SHA256}}
}

// ChooseAgent returns the named agent, or the only one.
func ChooseAgent(all []*Agent, name string) (*Agent, error) { return choose("agent", all, name, true) }

// ChooseModel returns the named model, which the agent must support, or else the only one that it
// supports. It returns nil if there is none and the agent needs none.
func (a *Agent) ChooseModel(all []*Model, name string) (*Model, error) {
	unsupported := func(m *Model) bool {
		return len(a.Protocols) > 0 && !slices.ContainsFunc(m.Protocols(), func(p Protocol) bool { return slices.Contains(a.Protocols, p) })
	}
	if usable := slices.DeleteFunc(slices.Clone(all), unsupported); name == "" && len(all) > 0 {
		if len(usable) == 0 {
			name = all[0].Name // to report the mismatch
		} else {
			all = usable
		}
	}
	m, err := choose("model", all, name, len(a.Protocols) > 0)
	if m != nil && unsupported(m) {
		return nil, &fault.Error{
			Code:    fault.InvalidInput,
			Message: fmt.Sprintf("agent %s does not support the %s protocol of model %s", a.Name, m.Protocol, m.Name),
			Remedy:  fmt.Sprintf("choose another model with --model, or add one with `paddock model add NAME --provider %s`", a.Protocols[0]),
		}
	}
	return m, err
}

func (e RegistryEntry) entry() RegistryEntry { return e }

// choose returns the named item or, if name is empty, the only item.
func choose[T interface{ entry() RegistryEntry }](kind string, all []T, name string, required bool) (none T, _ error) {
	var names []string
	for _, item := range all {
		if names = append(names, item.entry().Name); item.entry().Name == name {
			return item, nil
		}
	}
	switch {
	case name != "":
		return none, NotRegistered(kind, name)
	case len(all) == 1:
		return all[0], nil
	case len(all) > 1:
		return none, &fault.Error{
			Code: fault.InvalidInput, Message: fmt.Sprintf("no %s is named, and there are several: %.500s", kind, strings.Join(names, ", ")),
			Remedy: fmt.Sprintf("choose one with --%s NAME", kind),
		}
	case required:
		return none, &fault.Error{Code: fault.NotFound, Message: "no " + kind + " has been added", Remedy: "add one with `paddock " + kind + " add`"}
	}
	return none, nil
}

// NotRegistered is the error for an unknown model, credential or agent.
func NotRegistered(kind, name string) error {
	return &fault.Error{
		Code: fault.NotFound, Message: fmt.Sprintf("%s %.64q", kind, name),
		Remedy: fmt.Sprintf("see `paddock %s list`, or add it with `paddock %[1]s add`", kind),
	}
}

func checkEntryName(kind, name string) error {
	return cmp.Or(checkName("the "+kind+" name", name), checkReference("the "+kind+" name", name))
}

// maxAmount keeps counters from overflowing, and exact in any JSON parser.
const maxAmount = 1 << 50

func checkAmount(field string, n int64) error {
	if n < 0 || n > maxAmount {
		return fault.New(fault.InvalidInput, "%s %d must be between 0 and %d", field, n, int64(maxAmount))
	}
	return nil
}
