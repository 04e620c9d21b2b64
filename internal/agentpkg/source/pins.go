package source

import "github.com/paddock-dev/paddock/internal/agentpkg"

// program is one executable in an npm package that has a variant for each architecture.
type program struct {
	npm       string // the package's name, without its architecture
	version   string
	file      string            // its path in the npm package and in the agent package
	integrity map[string]string // dist.integrity of each variant, by npm's name of its architecture
}

type knownAgent struct {
	program  program
	manifest agentpkg.Manifest
}

// ripgrep is added to every known agent. Both search with it, and OpenCode would try to download it.
var ripgrep = program{
	npm: "@vscode/ripgrep-linux", version: "1.18.0", file: "bin/rg",
	integrity: map[string]string{
		"x64":   "sha512-mQ3bVrUpnD2vs7QT0vX90Lt0cnUq467uFtEktIdsJJmW296RoSULRGqWgzG1AKxyBpNDD6l4ZO4qKf6SgyC23Q==",
		"arm64": "sha512-lQ/5zTG++U0E3IhVgS4EPTTn/U4okncaRMM5GOFfOYZywS4nuD31GhkHbNYlDk5CuDC68+hYJ0/eQeyCKJDA+g==",
	},
}

var known = map[string]knownAgent{
	"opencode": {
		program{
			npm: "opencode-linux", version: "1.19.5", file: "bin/opencode",
			integrity: map[string]string{
				"x64":   "sha512-i1qh7VooLGML9xX6ud93y0JA8j/1aPeDYRKjsmYXrJX1TjIWHgBBMkEbEJPZthpWbsJg//XfBgR6Kb7+NPaJiQ==",
				"arm64": "sha512-u2HFRI6v1nNMVKiV34An8XrGBxJeZ+RCg2tYu3SqlGODKqKsr5RoEbaX1tnsfGb+rETh9AJVX9kS8dSZXPufsA==",
			},
		},
		agentpkg.Manifest{
			Format: agentpkg.Format, Command: "bin/opencode", Args: []string{"acp"},
			Protocols: []string{agentpkg.OpenAI, agentpkg.Anthropic},
			Settings: agentpkg.Settings{Env: map[string]string{
				"OPENCODE_DISABLE_AUTOUPDATE":      "true",
				"OPENCODE_DISABLE_MODELS_FETCH":    "true",
				"OPENCODE_DISABLE_PROJECT_CONFIG":  "true",
				"OPENCODE_DISABLE_LSP_DOWNLOAD":    "true",
				"OPENCODE_DISABLE_DEFAULT_PLUGINS": "true",
				"npm_config_offline":               "true",
			}},
			ByProtocol: map[string]agentpkg.Settings{
				agentpkg.OpenAI:    openCodeProvider("@ai-sdk/openai-compatible"),
				agentpkg.Anthropic: openCodeProvider("@ai-sdk/anthropic"),
			},
		},
	},
	"codex": {
		program{
			npm: "@zed-industries/codex-acp-linux", version: "0.16.0", file: "bin/codex-acp",
			integrity: map[string]string{
				"x64":   "sha512-xs5zZBLpJuciEbZNx6ZSNL0qCa9h3i/zWpj40sp6QtF+L4Ow/7qzHdBzboGhHdcz1jrLedfZeRFDA2Elj8TLMA==",
				"arm64": "sha512-8HaZGWVPVs1N6yqImLCKlnlcYTYc9BMCEhaVJk0ON9lyofhK9mOBBAHQndKC4Scqq5JLUHQIOyb8+jwHUe3hSQ==",
			},
		},
		agentpkg.Manifest{
			Format: agentpkg.Format, Command: "bin/codex-acp",
			Protocols: []string{agentpkg.OpenAI},
			Settings:  agentpkg.Settings{Files: map[string]string{".codex/config.toml": codexConfig}},
		},
	},
}

func openCodeProvider(sdk string) agentpkg.Settings {
	return agentpkg.Settings{Env: map[string]string{"OPENCODE_CONFIG_CONTENT": `{
  "model": "paddock/{{model_id|escape}}",
  "small_model": "paddock/{{model_id|escape}}",
  "enabled_providers": ["paddock"],
  "share": "disabled",
  "provider": {
    "paddock": {
      "npm": "` + sdk + `",
      "options": {"baseURL": "{{model_url|escape}}/v1", "apiKey": "{{model_key}}"},
      "models": {"{{model_id|escape}}": {"limit": {"context": 200000, "output": 8000}}}
    }
  }
}`}}
}

// Codex's own sandbox is off, because it already runs in one.
const codexConfig = `model = "{{model_id|escape}}"
model_provider = "paddock"
approval_policy = "never"
sandbox_mode = "danger-full-access"
check_for_update_on_startup = false
analytics.enabled = false
features.plugins = false

[model_providers.paddock]
name = "Paddock"
base_url = "{{model_url|escape}}/v1"
env_key = "PADDOCK_MODEL_KEY"
wire_api = "responses"
`
