package fault

// Failures of the configuration files that a run can use.
var (
	DevcontainerNotFound    = code("devcontainer_not_found", ClassNotFound, 0, "the commit that the run starts from has no such devcontainer.json", "commit the file, or name it with --devcontainer=PATH, relative to the top of the repository")
	DevcontainerInvalid     = code("devcontainer_invalid", ClassInvalid, 0, "devcontainer.json is malformed, or names a file that is not in the repository", "correct the file and commit it")
	DevcontainerUnsupported = code("devcontainer_unsupported", ClassInvalid, 0, "the dev container uses Docker Compose, and a run has one sandbox", "start the services in .paddock/start.sh, and pass --template, or --devcontainer=PATH for a configuration with image or build")
	MCPConfigInvalid        = code("mcp_config_invalid", ClassInvalid, 0, "the configuration of MCP servers is malformed or too large", "give each server a command or a url; see docs/guides/agents.md")
	MCPSecret               = code("mcp_secret", ClassInvalid, 0, "an MCP server's settings contain a credential, which would be stored with the run and enter its sandbox", "write \"injected\" in its place, store it with `paddock secret set`, and add it to requests with --inject; see docs/guides/secrets.md")
)
