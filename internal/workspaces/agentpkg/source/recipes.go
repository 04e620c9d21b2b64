package source

import (
	"maps"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/workspaces/agentpkg"
)

// A guest of an earlier release ignores a manifest's ByAPI, and rejects the placeholders for a model's
// limits anywhere else. Each recipe therefore also has a configuration without them.

// launcher returns the arguments of a shell that runs prelude and becomes the agent. The recipes have no
// use for the session's variables, so the agent's commands do not inherit them.
func launcher(prelude string, command ...string) []string {
	const unset = "unset PADDOCK_AGENT_DIR PADDOCK_MODEL_URL PADDOCK_MODEL_ID PADDOCK_MODEL_KEY PADDOCK_MODEL_PROTOCOL PADDOCK_MODEL_API\n"
	return append([]string{"-c", unset + prelude + `exec "$@"`, "sh"}, command...)
}

// commandShell returns the script that runs an agent's commands without the recipe's variables.
func commandShell(prelude string, variables map[string]string) string {
	return "#!/bin/sh\n" + prelude + "unset " + strings.Join(slices.Sorted(maps.Keys(variables)), " ") + `
command -v bash >/dev/null && exec bash "$@"
exec /bin/sh "$@"
`
}

// Where a JavaScript agent starts, relative to adapterDir.
const (
	adapterEntry = "dist/index.js"
	geminiEntry  = "bundle/gemini.js"
)

// script returns the command of a JavaScript agent. Bun must not act on the checkout's .env and bunfig.toml.
func script(entry string, args ...string) []string {
	return append([]string{"{{agent_dir}}/" + bunPath, "--no-env-file", "--no-install", "--config=/dev/null", "{{agent_dir}}/" + adapterDir + "/" + entry}, args...)
}

// requestTimeout, in milliseconds, leaves the timeouts of a request to the gateway.
const requestTimeout = "86400000"

// openCodeEnv keeps OpenCode off the network. A repository's own configuration is ignored, because its
// plugins and MCP servers are downloaded and its permission rules can leave a subagent waiting.
var openCodeEnv = map[string]string{
	"OPENCODE_DISABLE_AUTOUPDATE":      "true",
	"OPENCODE_DISABLE_MODELS_FETCH":    "true",
	"OPENCODE_DISABLE_PROJECT_CONFIG":  "true",
	"OPENCODE_DISABLE_LSP_DOWNLOAD":    "true",
	"OPENCODE_DISABLE_DEFAULT_PLUGINS": "true",
	// The model's output limit applies instead of OpenCode's own 32,000 tokens.
	"OPENCODE_EXPERIMENTAL_OUTPUT_TOKEN_MAX": "100000000",
}

// openCodeRules finds the repository's instructions, which OpenCode skips along with its configuration.
const openCodeRules = `export OPENCODE_RULES="$PWD/AGENTS.md"
[ -f AGENTS.md ] || [ ! -f CLAUDE.md ] || OPENCODE_RULES=$PWD/CLAUDE.md
`

func openCodeShell() string {
	return commandShell("unset OPENCODE_CONFIG_CONTENT OPENCODE_RULES OPENCODE_CLIENT OPENCODE_PID\n", openCodeEnv)
}

func openCodeManifest() agentpkg.Manifest {
	const assumed = `{"limit": {"context": 200000, "output": 8000}}`
	const declared = `{"limit": {"context": {{model_context_size}}, "output": {{model_output_limit}}}, "modalities": {"input": {{model_inputs}}, "output": ["text"]}}`
	return agentpkg.Manifest{
		Format: agentpkg.Format, Command: "/bin/sh", Args: launcher(openCodeRules, "{{agent_dir}}/bin/opencode", "acp"),
		Protocols: []string{agentpkg.OpenAI, agentpkg.Anthropic}, EscapeSlash: true,
		Settings: agentpkg.Settings{Env: openCodeEnv, Files: map[string]string{
			// OpenCode installs its plugin SDK from npm at each start, unless it finds these.
			".config/opencode/node_modules/.keep": "",
			".config/opencode/package-lock.json":  `{"packages": {"": {"dependencies": {"@opencode-ai/plugin": "*"}}}}`,
		}},
		ByProtocol: map[string]agentpkg.Settings{
			agentpkg.OpenAI:    openCodeConfig("paddock", "@ai-sdk/openai-compatible", assumed),
			agentpkg.Anthropic: openCodeConfig("paddock", "@ai-sdk/anthropic", assumed),
		},
		ByAPI: map[string]agentpkg.Settings{
			"chat":      openCodeConfig("paddock", "@ai-sdk/openai-compatible", declared),
			"responses": openCodeConfig("paddock", "@ai-sdk/openai", declared),
			"messages":  openCodeConfig("paddock", "@ai-sdk/anthropic", declared),
			// These two want the model's signed reasoning back, which only this name and this client do.
			"chat/gemini":     openCodeConfig("google", "@ai-sdk/openai-compatible", declared),
			"chat/openrouter": openCodeConfig("paddock", "@openrouter/ai-sdk-provider", declared),
		},
	}
}

// openCodeConfig allows all that OpenCode would ask about, because it never relays a subagent's question.
// It leaves the timeouts of a request to the gateway.
func openCodeConfig(provider, sdk, model string) agentpkg.Settings {
	return agentpkg.Settings{Env: map[string]string{"OPENCODE_CONFIG_CONTENT": `{
  "model": "` + provider + `/{{model_id|escape}}",
  "small_model": "` + provider + `/{{model_id|escape}}",
  "enabled_providers": ["` + provider + `"],
  "share": "disabled",
  "snapshot": false,
  "shell": "{{agent_dir|escape}}/` + shellPath + `",
  "instructions": ["{env:OPENCODE_RULES}"],
  "permission": {"external_directory": "allow", "doom_loop": "allow", "read": "allow"},
  "provider": {
    "` + provider + `": {
      "npm": "` + sdk + `",
      "options": {"baseURL": "{{model_url|escape}}/v1", "apiKey": "{{model_key}}", "headerTimeout": false, "chunkTimeout": false},
      "models": {"{{model_id|escape}}": ` + model + `}
    }
  }
}`}}
}

const codexPath = "codex/bin/codex"

func codexManifest() agentpkg.Manifest {
	config := func(more string) agentpkg.Settings {
		return agentpkg.Settings{Files: map[string]string{".codex/config.toml": more + codexConfig}}
	}
	// Codex always calls Responses, which most servers of Chat Completions also offer.
	declared, settings := config("model_context_window = {{model_context_size}}\n"), config("")
	settings.Env = map[string]string{"CODEX_PATH": "{{agent_dir}}/" + codexPath, "INITIAL_AGENT_MODE": "agent-full-access"}
	return agentpkg.Manifest{
		Format: agentpkg.Format, Command: "/bin/sh", Args: launcher("", script(adapterEntry)...),
		Protocols: []string{agentpkg.OpenAI}, EscapeSlash: true,
		Settings: settings, ByAPI: map[string]agentpkg.Settings{"chat": declared, "responses": declared},
	}
}

// Codex's own sandbox is off, because it already runs in one. The gateway decides on its web search.
const codexConfig = `model = "{{model_id|escape}}"
model_provider = "paddock"
approval_policy = "never"
sandbox_mode = "danger-full-access"
check_for_update_on_startup = false
analytics.enabled = false
features.plugins = false
shell_environment_policy.exclude = ["CODEX_PATH", "INITIAL_AGENT_MODE"]

[model_providers.paddock]
name = "Paddock"
base_url = "{{model_url|escape}}/v1"
wire_api = "responses"
stream_idle_timeout_ms = ` + requestTimeout + "\n"

// claudeEnv turns off the beta features, which other servers of the Messages API lack.
var claudeEnv = map[string]string{
	"ANTHROPIC_BASE_URL": "{{model_url}}",
	"ANTHROPIC_API_KEY":  "{{model_key}}",
	"ANTHROPIC_MODEL":    "{{model_id}}",
	// Claude shapes a request for the model that it names, and the gateway sends all to one.
	"ANTHROPIC_DEFAULT_HAIKU_MODEL":            "{{model_id}}",
	"CLAUDE_CODE_SUBAGENT_MODEL":               "{{model_id}}",
	"API_TIMEOUT_MS":                           requestTimeout,
	"CLAUDE_CODE_SHELL":                        "{{agent_dir}}/" + shellPath,
	"CLAUDE_CODE_DISABLE_EXPERIMENTAL_BETAS":   "1",
	"CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC": "1",
}

var claudeLimits = map[string]string{
	"CLAUDE_CODE_MAX_CONTEXT_TOKENS":  "{{model_context_size}}",
	"CLAUDE_CODE_AUTO_COMPACT_WINDOW": "{{model_context_size}}",
	"CLAUDE_CODE_MAX_OUTPUT_TOKENS":   "{{model_output_limit}}",
}

func claudeVariables() map[string]string {
	all := maps.Clone(claudeEnv)
	maps.Copy(all, claudeLimits)
	return all
}

func claudeManifest() agentpkg.Manifest {
	return agentpkg.Manifest{
		Format: agentpkg.Format, Command: "/bin/sh", Args: launcher("", script(adapterEntry)...),
		Protocols: []string{agentpkg.Anthropic}, EscapeSlash: true,
		// In its default mode, Claude has the model judge each command.
		Settings: agentpkg.Settings{Env: claudeEnv, Files: map[string]string{".claude/settings.json": `{"permissions": {"defaultMode": "bypassPermissions"}}`}},
		ByAPI:    map[string]agentpkg.Settings{"messages": {Env: claudeLimits}},
	}
}

var geminiEnv = map[string]string{
	"GOOGLE_GEMINI_BASE_URL":        "{{model_url}}",
	"GEMINI_API_KEY":                "{{model_key}}",
	"GEMINI_API_HEADERS_TIMEOUT_MS": requestTimeout,
	"GEMINI_CLI_NO_RELAUNCH":        "true",
	"GEMINI_CLI_TRUST_WORKSPACE":    "true",
	"GEMINI_SANDBOX":                "false",
}

// geminiShell is first on Gemini's PATH, because Gemini has no setting for its shell.
func geminiShell() string { return commandShell("PATH=${PATH#*:}\n", geminiEnv) }

const geminiSettings = `{
  "security": {"auth": {"selectedType": "gemini-api-key"}},
  "general": {"enableAutoUpdate": false, "enableAutoUpdateNotification": false},
  "privacy": {"usageStatisticsEnabled": false},
  "context": {"fileName": ["GEMINI.md", "AGENTS.md"]}
}`

func geminiManifest() agentpkg.Manifest {
	const prelude = `PATH="${1%/` + bunPath + `}/shell:$PATH"` + "\n"
	return agentpkg.Manifest{
		Format: agentpkg.Format, Command: "/bin/sh", Args: launcher(prelude, script(geminiEntry, "--acp", "--model={{model_id}}", "--approval-mode=yolo")...),
		Protocols: []string{agentpkg.Gemini}, EscapeSlash: true,
		Settings: agentpkg.Settings{Env: geminiEnv, Files: map[string]string{".gemini/settings.json": geminiSettings}},
	}
}
