package workspacehttp

import (
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// Model is a model endpoint. Its key is never shown.
type Model struct {
	Name          string             `json:"name"`          // the name by which runs select it
	Protocol      workspace.Protocol `json:"protocol"`      // the family of APIs that the endpoint speaks
	URL           string             `json:"url"`           // the endpoint, without /v1
	Model         string             `json:"model"`         // the provider's ID of the model
	HasKey        bool               `json:"hasKey"`        // a key is stored
	TokenBudget   int64              `json:"tokenBudget"`   // the most input and output tokens of one run; 0: unlimited
	OperatorAdded bool               `json:"operatorAdded"` // allows loopback and private addresses
	UpdatedAt     string             `json:"updatedAt"`     // when it last changed

	Provider           string `json:"provider,omitempty"` // the preset that it was added with
	API                string `json:"api"`                // chat, responses, messages or gemini
	BaseURL            string `json:"baseUrl"`            // requests go to the API's path below it
	KeyHeader          string `json:"keyHeader"`          // the header that carries the key; "authorization" sends a bearer token
	ContextSize        int64  `json:"contextSize"`        // the context in tokens; 0: unknown
	OutputLimit        int64  `json:"outputLimit"`        // the most tokens of one answer; 0: unknown
	ImageInput         bool   `json:"imageInput"`         // the model accepts images
	AllowProviderTools bool   `json:"allowProviderTools"` // runs without internet access may have the provider run tools and fetch URLs

	Protocols []workspace.Protocol `json:"protocols"`      // all in which agents can call it
	Drop      []string             `json:"drop,omitempty"` // fields and types to remove from every request
	Pass      []string             `json:"pass,omitempty"` // fields and types to accept from runs without internet access
}

// ModelList is a page of models.
type ModelList page[Model]

func showModel(_ *request, m *workspace.Model) Model {
	s := m.Effective()
	return Model{
		Name: m.Name, Protocol: m.Protocol, URL: m.URL, Model: m.Model, HasKey: m.Key.KeyID != "",
		TokenBudget: m.TokenBudget, OperatorAdded: m.OperatorAdded, UpdatedAt: showTime(m.Updated),
		Provider: s.Provider, API: s.API, BaseURL: s.BaseURL, KeyHeader: s.KeyHeader,
		ContextSize: s.ContextSize, OutputLimit: s.OutputLimit, ImageInput: *s.ImageInput, AllowProviderTools: s.AllowProviderTools,
		Protocols: s.Protocols(), Drop: m.Drop, Pass: m.Pass,
	}
}

// ModelRequest replaces a model, including its key.
type ModelRequest struct {
	Protocol    workspace.Protocol `json:"protocol"`             // the family of APIs that the endpoint speaks
	URL         string             `json:"url"`                  // the endpoint, with or without /v1
	Model       string             `json:"model" api:"required"` // the provider's ID of the model
	Key         string             `json:"key"`                  // the provider's API key; it is stored encrypted, and never enters a sandbox
	TokenBudget int64              `json:"tokenBudget"`          // the most input and output tokens of one run; 0: unlimited

	// Provider names a preset for the fields that are not given: anthropic, azure, gemini, ollama,
	// openai, openrouter or vllm.
	Provider    string `json:"provider"`
	API         string `json:"api"`         // chat, responses, messages or gemini; it implies the protocol
	BaseURL     string `json:"baseUrl"`     // instead of URL; no /v1 is added to it
	KeyHeader   string `json:"keyHeader"`   // the header that carries the key; "authorization" sends a bearer token
	ContextSize int64  `json:"contextSize"` // the context in tokens
	OutputLimit int64  `json:"outputLimit"` // the most tokens of one answer
	ImageInput  *bool  `json:"imageInput"`  // the model accepts images
	// AllowProviderTools lets runs without internet access have the provider run tools and fetch URLs.
	AllowProviderTools bool `json:"allowProviderTools"`
}

func putModel(r *request, in ModelRequest) cloud.PutModel {
	return cloud.PutModel{
		Name: r.name(), Key: config.Secret(in.Key), Operator: r.principal.operator,
		ModelSpec: workspace.ModelSpec{
			Protocol: in.Protocol, URL: in.URL, Model: in.Model, TokenBudget: in.TokenBudget,
			Provider: in.Provider, API: in.API, BaseURL: in.BaseURL, KeyHeader: in.KeyHeader,
			ContextSize: in.ContextSize, OutputLimit: in.OutputLimit, ImageInput: in.ImageInput, AllowProviderTools: in.AllowProviderTools,
		},
	}
}

// ModelRulesRequest changes a model's rules. Each names a field of its requests, as in messages.output_config,
// or a type, as in input.type=note.
type ModelRulesRequest struct {
	Drop   []string `json:"drop"`   // fields and types to remove from every request
	Pass   []string `json:"pass"`   // fields and types to accept from runs without internet access
	Remove []string `json:"remove"` // fields and types whose rules to remove
}

func changeModelRules(r *request, in ModelRulesRequest) cloud.ChangeModelRules {
	return cloud.ChangeModelRules{Name: r.name(), Drop: in.Drop, Pass: in.Pass, Remove: in.Remove}
}

func (r *request) name() string { return r.PathValue("name") }

func getModel(r *request) cloud.GetModel     { return cloud.GetModel{Name: r.name()} }
func listModels(r *request) cloud.ListModels { return cloud.ListModels{Page: r.page()} }

func deleteModel(r *request, _ EmptyRequest) cloud.DeleteModel {
	return cloud.DeleteModel{Name: r.name()}
}

// Credential is a Git credential for one host. Its password is never shown.
type Credential struct {
	Name      string `json:"name"`                // the name by which runs select it
	Host      string `json:"host"`                // HOST or HOST:PORT; the login is sent to no other server
	Username  string `json:"username"`            // the login's user; default "git"
	Forge     string `json:"forge,omitempty"`     // the kind of server: github, gitlab or gitea
	AllowPush bool   `json:"allowPush"`           // publishing may push and open pull requests with it
	AppID     string `json:"appId,omitempty"`     // the ID of a GitHub App
	Committer string `json:"committer,omitempty"` // who commits the work that it publishes, as "NAME <EMAIL>"
	UpdatedAt string `json:"updatedAt"`           // when it last changed
}

// CredentialList is a page of Git credentials.
type CredentialList page[Credential]

func showCredential(_ *request, c *workspace.Credential) Credential {
	return Credential{
		Name: c.Name, Host: c.Host, Username: c.Username, Forge: c.Forge, AllowPush: c.AllowPush, UpdatedAt: showTime(c.Updated),
		AppID: c.AppID, Committer: c.Committer.Address(),
	}
}

// CredentialRequest replaces a Git credential.
type CredentialRequest struct {
	Host     string `json:"host" api:"required"`     // HOST or HOST:PORT; the login is sent to no other server
	Username string `json:"username"`                // the login's user; default "git"
	Password string `json:"password" api:"required"` // a password or access token; it is stored encrypted, and never enters a sandbox
	// Forge is the kind of server: github, gitlab, or gitea, for which forgejo is also accepted.
	Forge     string `json:"forge"`
	AllowPush bool   `json:"allowPush"` // publishing may push and open pull requests with it; needs forge
	// AppID is the App ID or client ID of a GitHub App. The password is then its private key, as PEM.
	AppID string `json:"appId,omitempty"`
	// Committer, as "NAME <EMAIL>", commits the work of runs that this credential would publish. The user stays the author.
	Committer string `json:"committer,omitempty"`
}

func putCredential(r *request, in CredentialRequest) cloud.PutCredential {
	return cloud.PutCredential{
		Name: r.name(), Host: in.Host, Username: in.Username, Password: config.Secret(in.Password), Forge: in.Forge, AllowPush: in.AllowPush,
		AppID: in.AppID, Committer: in.Committer,
	}
}

func listCredentials(r *request) cloud.ListCredentials { return cloud.ListCredentials{Page: r.page()} }

func deleteCredential(r *request, _ EmptyRequest) cloud.DeleteCredential {
	return cloud.DeleteCredential{Name: r.name()}
}

// Agent is an uploaded agent package. Its plugin ID is agent/NAME.
type Agent struct {
	Name      string               `json:"name"`      // the name by which runs select it
	Version   string               `json:"version"`   // the package's version
	SHA256    string               `json:"sha256"`    // SHA-256 of the uploaded package, in hex
	Protocols []workspace.Protocol `json:"protocols"` // the model protocols that it speaks; empty: any, and it needs no model
	UpdatedAt string               `json:"updatedAt"` // when it last changed
}

// AgentList is a page of agents.
type AgentList page[Agent]

func showAgent(_ *request, a *workspace.Agent) Agent {
	protocols := append([]workspace.Protocol{}, a.Protocols...)
	return Agent{Name: a.Name, Version: a.Version, SHA256: a.SHA256, Protocols: protocols, UpdatedAt: showTime(a.Updated)}
}

// AgentRequest replaces an agent by an uploaded package.
type AgentRequest struct {
	Version   string               `json:"version" api:"required"` // the package's version
	SHA256    string               `json:"sha256" api:"required"`  // SHA-256 of the uploaded package, in hex
	Protocols []workspace.Protocol `json:"protocols" max:"8"`      // the model protocols that it speaks; empty: any, and it needs no model
}

func putAgent(r *request, in AgentRequest) cloud.PutAgent {
	return cloud.PutAgent{Name: r.name(), Version: in.Version, SHA256: in.SHA256, Protocols: in.Protocols}
}

func listAgents(r *request) cloud.ListAgents { return cloud.ListAgents{Page: r.page()} }

func deleteAgent(r *request, _ EmptyRequest) cloud.DeleteAgent {
	return cloud.DeleteAgent{Name: r.name()}
}
