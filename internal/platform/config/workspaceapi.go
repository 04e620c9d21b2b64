package config

import "time"

// WorkspaceAPI configures authentication for the cloud role's Workspace API.
type WorkspaceAPI struct {
	Tenant string   `yaml:"tenant" env:"PADDOCK_WORKSPACE_TENANT" doc:"slug of the tenant that auth.api_key belongs to; it is created at startup"`
	User   string   `yaml:"user" env:"PADDOCK_WORKSPACE_USER" doc:"user that auth.api_key belongs to, and the tenant's first administrator"`
	Keys   []string `yaml:"keys" env:"PADDOCK_WORKSPACE_KEYS" doc:"additional API keys, each as DIGEST:TENANT:USER, where DIGEST is the key's SHA-256 in hex"`
	JWT    JWT      `yaml:"jwt"`

	EncryptionKey Secret `yaml:"encryption_key" env:"PADDOCK_ENCRYPTION_KEY" doc:"random text of at least 32 bytes that encrypts secrets, durable state, model keys and Git credentials; every master and cloud process needs the same one; empty: generated in secrets/encryption-key in the data directory"`

	PreviousEncryptionKey Secret `yaml:"previous_encryption_key" env:"PADDOCK_PREVIOUS_ENCRYPTION_KEY" doc:"the key that encryption_key replaces; it stays in use until you run paddock encryption-key rotate, and can then be removed"`
}

// JWT configures which JSON Web Tokens are trusted. By default none are.
type JWT struct {
	UserKeysFile    string        `yaml:"user_keys_file" env:"PADDOCK_JWT_USER_KEYS_FILE" doc:"PEM public keys (Ed25519, ECDSA or RSA) that verify user tokens, read at startup; with neither this nor user_jwks_url, no JWT is accepted"`
	GatewayKeysFile string        `yaml:"gateway_keys_file" env:"PADDOCK_JWT_GATEWAY_KEYS_FILE" doc:"PEM public keys that verify gateway service tokens; with neither this nor gateway_jwks_url, no gateway is accepted"`
	Issuer          string        `yaml:"issuer" env:"PADDOCK_JWT_ISSUER" doc:"required iss claim; empty: any issuer"`
	Audience        string        `yaml:"audience" env:"PADDOCK_JWT_AUDIENCE" doc:"required aud claim"`
	MaxLifetime     time.Duration `yaml:"max_life" env:"PADDOCK_JWT_MAX_LIFE" preferred:"max_lifetime,PADDOCK_JWT_MAX_LIFETIME" doc:"maximum token lifetime, from iat to exp"`

	UserJWKSURL    string        `yaml:"user_jwks_url" env:"PADDOCK_JWT_USER_JWKS_URL" doc:"URL of a JSON Web Key Set that verifies user tokens, in addition to user_keys_file"`
	GatewayJWKSURL string        `yaml:"gateway_jwks_url" env:"PADDOCK_JWT_GATEWAY_JWKS_URL" doc:"URL of a JSON Web Key Set that verifies gateway service tokens, in addition to gateway_keys_file"`
	JWKSRefresh    time.Duration `yaml:"jwks_refresh" env:"PADDOCK_JWT_JWKS_REFRESH" doc:"age at which a key set is fetched again; a token with an unknown key id also causes a fetch"`
}

func defaultWorkspaceAPI() WorkspaceAPI {
	return WorkspaceAPI{Tenant: "default", User: "admin", JWT: JWT{Audience: "paddock", MaxLifetime: 5 * time.Minute, JWKSRefresh: 5 * time.Minute}}
}

func (c WorkspaceAPI) check(k *checker) {
	k.require(c.Tenant != "", "workspace_api.tenant", c.Tenant, "must be set")
	k.require(c.User != "", "workspace_api.user", c.User, "must be set")
	k.require(c.EncryptionKey == "" || len(c.EncryptionKey) >= 32, "workspace_api.encryption_key", c.EncryptionKey.String(), "must be at least 32 bytes long")
	previous := c.PreviousEncryptionKey
	k.require(previous == "" || c.EncryptionKey != "", "workspace_api.previous_encryption_key", previous.String(), "needs the new key in workspace_api.encryption_key")
	k.require(c.JWT.Audience != "", "workspace_api.jwt.audience", c.JWT.Audience, "must be set")
	k.require(c.JWT.GatewayKeysFile+c.JWT.GatewayJWKSURL == "" || c.JWT.UserKeysFile+c.JWT.UserJWKSURL != "", "workspace_api.jwt.user_keys_file", "", "must be set when gateways have keys, unless user_jwks_url is set")
	k.jwksURL("workspace_api.jwt.user_jwks_url", c.JWT.UserJWKSURL)
	k.jwksURL("workspace_api.jwt.gateway_jwks_url", c.JWT.GatewayJWKSURL)
	k.positive("workspace_api.jwt.jwks_refresh", c.JWT.JWKSRefresh)
	k.positive("workspace_api.jwt.max_lifetime", c.JWT.MaxLifetime)
}
