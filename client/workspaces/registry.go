package workspaces

import (
	"context"
	"net/http"
)

// ModelRequest describes a model's endpoint.
type ModelRequest struct {
	Protocol string `json:"protocol"` // openai, anthropic or gemini
	URL      string `json:"url"`      // the base URL; a final /v1 is optional
	Model    string `json:"model"`    // the provider's ID of the model
	// Key is stored encrypted and added to requests outside the sandbox.
	Key string `json:"key,omitempty"`
	// TokenBudget, if not zero, limits the input and output tokens of each run.
	TokenBudget int64 `json:"tokenBudget,omitempty"`

	// Provider names a preset for the fields that are not given: anthropic, azure, gemini, ollama,
	// openai, openrouter or vllm.
	Provider    string `json:"provider,omitempty"`
	API         string `json:"api,omitempty"`         // chat, responses, messages or gemini; it implies the protocol
	BaseURL     string `json:"baseUrl,omitempty"`     // instead of URL; no /v1 is added to it
	KeyHeader   string `json:"keyHeader,omitempty"`   // authorization sends a bearer token
	ContextSize int64  `json:"contextSize,omitempty"` // in tokens
	OutputLimit int64  `json:"outputLimit,omitempty"` // in tokens
	ImageInput  *bool  `json:"imageInput,omitempty"`
	// AllowProviderTools lets runs without internet access have the provider run tools and fetch URLs.
	AllowProviderTools bool `json:"allowProviderTools,omitempty"`
}

// Model is a model that runs can use. Its key is never returned.
type Model struct {
	Name          string `json:"name"`
	Protocol      string `json:"protocol"`
	URL           string `json:"url"`
	Model         string `json:"model"`
	HasKey        bool   `json:"hasKey"`
	TokenBudget   int64  `json:"tokenBudget"`
	OperatorAdded bool   `json:"operatorAdded"` // it may be at a loopback or private address
	UpdatedAt     string `json:"updatedAt"`

	Provider           string `json:"provider,omitempty"`
	API                string `json:"api"`     // chat, responses, messages or gemini
	BaseURL            string `json:"baseUrl"` // requests go to the API's path below it
	KeyHeader          string `json:"keyHeader"`
	ContextSize        int64  `json:"contextSize"` // in tokens; 0: unknown
	OutputLimit        int64  `json:"outputLimit"` // in tokens; 0: unknown
	ImageInput         bool   `json:"imageInput"`
	AllowProviderTools bool   `json:"allowProviderTools"`
}

// PutModel adds or replaces a model.
func (c *Client) PutModel(ctx context.Context, name string, r ModelRequest) (Model, error) {
	return callFor[Model](ctx, c, http.MethodPut, apiPath("models", name), r)
}

// ModelRules lists the fields and types that the gateway drops from a model's requests, and those that it passes.
type ModelRules struct {
	Drop []string `json:"drop,omitempty"`
	Pass []string `json:"pass,omitempty"`
}

// GetModelRules returns a model's rules.
func (c *Client) GetModelRules(ctx context.Context, name string) (ModelRules, error) {
	return callFor[ModelRules](ctx, c, http.MethodGet, apiPath("models", name), nil)
}

// ModelRulesRequest changes a model's rules. Each names a field of its requests, as in messages.output_config,
// or a type, as in input.type=note.
type ModelRulesRequest struct {
	Drop   []string `json:"drop,omitempty"`   // to remove from every request
	Pass   []string `json:"pass,omitempty"`   // to accept from runs without internet access
	Remove []string `json:"remove,omitempty"` // whose rules to remove
}

// ChangeModelRules changes the rules for the named fields and types, and keeps the others.
func (c *Client) ChangeModelRules(ctx context.Context, name string, r ModelRulesRequest) (ModelRules, error) {
	return callFor[ModelRules](ctx, c, http.MethodPost, apiPath("models", name, "rules"), r)
}

// ListModels returns the tenant's models.
func (c *Client) ListModels(ctx context.Context) ([]Model, error) {
	return listAll[Model](ctx, c, "/models")
}

// ModelTest is the result of a trial call to a model.
type ModelTest struct {
	API          string    `json:"api"`
	BaseURL      string    `json:"baseUrl"`
	Milliseconds int64     `json:"milliseconds"`
	InputTokens  int64     `json:"inputTokens"`
	OutputTokens int64     `json:"outputTokens"`
	Error        *RunError `json:"error,omitempty"` // nil if the model answered

	EstimatedTokens int64  `json:"estimatedTokens,omitempty"` // those of the tokens that the model did not report
	ToolCalled      bool   `json:"toolCalled,omitempty"`      // the model called the trial's tool with valid arguments
	Warning         string `json:"warning,omitempty"`         // why a model that answered may not serve an agent
}

// TestModel has the server ask a model, with its stored key, to call a tool. A failure of
// the model is in the result, not in the error.
func (c *Client) TestModel(ctx context.Context, name string) (ModelTest, error) {
	return callFor[ModelTest](ctx, c, http.MethodPost, apiPath("models", name, "test"), struct{}{})
}

// DeleteModel deletes a model and its key.
func (c *Client) DeleteModel(ctx context.Context, name string) error {
	return c.call(ctx, http.MethodDelete, apiPath("models", name), nil, nil)
}

// CredentialRequest is a login for a Git server.
type CredentialRequest struct {
	Host     string `json:"host"`               // HOST or HOST:PORT; the login is sent to no other server
	Username string `json:"username,omitempty"` // the default is "git"
	// Password is a password or an access token. It is stored encrypted and added to
	// requests outside the sandbox.
	Password string `json:"password"`
	// Forge is the kind of server: github, gitlab, gitea or forgejo.
	Forge string `json:"forge,omitempty"`
	// AllowPush lets publishing push branches and open pull requests with the
	// credential. It needs Forge. A sandbox can only ever fetch.
	AllowPush bool `json:"allowPush,omitempty"`
	// AppID is the App ID or client ID of a GitHub App. The password is then its private key, as PEM.
	AppID string `json:"appId,omitempty"`
	// Committer, as "NAME <EMAIL>", commits the work of runs that this credential would publish. The user stays the author.
	Committer string `json:"committer,omitempty"`
}

// Credential is a stored login for a Git server. Its password is never returned.
type Credential struct {
	Name      string `json:"name"`
	Host      string `json:"host"`
	Username  string `json:"username"`
	Forge     string `json:"forge,omitempty"`
	AllowPush bool   `json:"allowPush"`
	AppID     string `json:"appId,omitempty"`
	Committer string `json:"committer,omitempty"`
	UpdatedAt string `json:"updatedAt"`
}

// PutCredential adds or replaces a credential.
func (c *Client) PutCredential(ctx context.Context, name string, r CredentialRequest) (Credential, error) {
	return callFor[Credential](ctx, c, http.MethodPut, apiPath("credentials", name), r)
}

// ListCredentials returns the tenant's credentials.
func (c *Client) ListCredentials(ctx context.Context) ([]Credential, error) {
	return listAll[Credential](ctx, c, "/credentials")
}

// DeleteCredential deletes a credential.
func (c *Client) DeleteCredential(ctx context.Context, name string) error {
	return c.call(ctx, http.MethodDelete, apiPath("credentials", name), nil, nil)
}

// AgentRequest describes an agent's package, which must have been uploaded with [Client.Upload].
type AgentRequest struct {
	Version string `json:"version"`
	SHA256  string `json:"sha256"`
	// Protocols lists the model protocols that the agent speaks. If it is empty, the
	// agent accepts any model and can run without one.
	Protocols []string `json:"protocols,omitempty"`
}

// Agent is an agent that runs can use.
type Agent struct {
	Name string `json:"name"`
	AgentRequest
	UpdatedAt string `json:"updatedAt"`
}

// PutAgent adds or replaces an agent.
func (c *Client) PutAgent(ctx context.Context, name string, r AgentRequest) (Agent, error) {
	return callFor[Agent](ctx, c, http.MethodPut, apiPath("agents", name), r)
}

// ListAgents returns the tenant's agents.
func (c *Client) ListAgents(ctx context.Context) ([]Agent, error) {
	return listAll[Agent](ctx, c, "/agents")
}

// DeleteAgent deletes an agent.
func (c *Client) DeleteAgent(ctx context.Context, name string) error {
	return c.call(ctx, http.MethodDelete, apiPath("agents", name), nil, nil)
}
