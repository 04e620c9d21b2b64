package source

// pins lists every npm package of the known agents' default versions, and the programs that all
// versions get. To move one, replace its version, its dist.integrity and the dependencies that are installed.
var pins = []release{
	{Tarball{"opencode-linux-x64", "1.19.6", "sha512-SUQS023u46+2+wMUej1Cm8VSFpHUd2c6cO4m2r7suRaCgrdIjR1iXr7ebl31xb/gHzaYS65xnj1fxRqHpzhU1A=="}, nil},
	{Tarball{"opencode-linux-arm64", "1.19.6", "sha512-WnlZe6BgxKMeauniWrfiKNSq2tkz4FGwAdsBMeN5WPwsxURVu6Qm2eQuv1SvmJYGEmNKxyVfX3m1worvcP+c9Q=="}, nil},
	{Tarball{"@agentclientprotocol/codex-acp", "2.18.0", "sha512-OXeyd7mG8ZOIGGiW+ZwoW6G6Exm1VC/+UH9gVGKa/PwH50fY4e3zTCccPgpFhYVDs1CbfC7cJIQTdE+M0FyPNg=="}, map[string]string{
		"@openai/codex": "^0.180.0",
	}},
	// This is the newest Codex that the adapter accepts.
	{Tarball{"@openai/codex", "0.180.0", "sha512-zzTQhaseqFwVMeOSQmZEsNfdB/WfNwntpu2AQ9LBpolgdCPJswsdPSbjqT4e4jzrUjM/bcNyCtzoVEfk3UUNXA=="}, nil},
	{Tarball{"@openai/codex", "0.180.0-linux-x64", "sha512-J4NDVus5omTCK+onN+a8KFUcXmP2ddc3FB/FPikrGQfIU5eJyMZ/5gu5bvp49+9pbbvx2YwO6VDMqmT+arcyQg=="}, nil},
	{Tarball{"@openai/codex", "0.180.0-linux-arm64", "sha512-8biBqj5XLrjfB1PKB5/WlZjKUGhQ8koRBVi5CIRwg97ZXlcd039vizJ3gOfr/3z/0sUaI+9Rx8GVEtS+fsQ5sA=="}, nil},
	{Tarball{"@agentclientprotocol/claude-agent-acp", "0.119.2", "sha512-q8WvXvC+k6AbGw42kZhDe05TSTZ6PlADdm2OAblvc8RBarMNDTuv3ck0i1QEEAqTHgMkKqExh2tk/KzudGTz9g=="}, map[string]string{
		"@agentclientprotocol/sdk":       "2.15.0",
		"@anthropic-ai/claude-agent-sdk": "0.3.355",
		"diff":                           "9.0.0",
		"zod":                            "4.6.7",
	}},
	{Tarball{"@agentclientprotocol/sdk", "2.15.0", "sha512-mB6TH8bRutv8sIO6/nfUzPbTGU+8wYgrK/YCl77CZppBw+LJngYIWVqho5W5ZdkUc7gApjw973HrRIAwfu6Cbg=="}, nil},
	{Tarball{"@anthropic-ai/claude-agent-sdk", "0.3.355", "sha512-17eq37sz6AMnrKjmIcFA840LZX6lUFTYk2NGNtoKPH9zwTeKXs7GkROWNV7lpC8ipIfGERQ/ZhNA8YwKsyfyxQ=="}, nil},
	{Tarball{"@anthropic-ai/claude-agent-sdk-linux-x64", "0.3.355", "sha512-BAY9OFThLVV2U+m1PLFkYsOiifrV83pM5zBfANZ8GPKkTyyKGG0gOb1tJLhJvYdosL0AlkjwQ8zkmdLvk8YAEg=="}, nil},
	{Tarball{"@anthropic-ai/claude-agent-sdk-linux-arm64", "0.3.355", "sha512-jWqtzC2hGof1E0xSt5j8t0lpjmApx5vLRuRxDKcqvlb0cdoF8v25Zy6Cp4AAk8Y5USHQHj7VmbWOuso4vH6K/g=="}, nil},
	{Tarball{"diff", "9.0.0", "sha512-svtcdpS8CgJyqAjEQIXdb3OjhFVVYjzGAPO8WGCmRbrml64SPw/jJD4GoE98aR7r25A0XcgrK3F02yw9R/vhQw=="}, nil},
	{Tarball{"zod", "4.6.7", "sha512-g8W2D2kU6a8untc053fX1uVBKzM7yqAxW/3zwk83+6RyF2+SKOuV+c0wBDhUwzV1PaGapmZH+rmcUzPf+3CGwg=="}, nil},
	{Tarball{"@google/gemini-cli", "0.72.0", "sha512-xPmxRGr5Aur4/Kru8qdLNYxpXgc68UcHeQiu4Kt96HqH+5SMU32ND66tZCtgTkYeCC2uKrGP6MzIepOk/yl5ww=="}, nil},
	{Tarball{"@oven/bun-linux-x64-baseline", "1.4.5", "sha512-s8yMwYcFnnrA178gji0gZbkE2WVDej/Ti1x770oPfihxyRxSMNhGhiAQNXV53aDeraZxksdvKV/RAdQBCd0qPA=="}, nil},
	{Tarball{"@oven/bun-linux-aarch64", "1.4.5", "sha512-4BXmsSKnjOrlGWqZV4x/oWa7AVoR+B6lCXddMzOAXBIm3t50eslg9wb66gmtW1AamEQ1l1CDvmmruysEhqOWMg=="}, nil},
	{Tarball{"@vscode/ripgrep-linux-x64", "1.18.0", "sha512-mQ3bVrUpnD2vs7QT0vX90Lt0cnUq467uFtEktIdsJJmW296RoSULRGqWgzG1AKxyBpNDD6l4ZO4qKf6SgyC23Q=="}, nil},
	{Tarball{"@vscode/ripgrep-linux-arm64", "1.18.0", "sha512-lQ/5zTG++U0E3IhVgS4EPTTn/U4okncaRMM5GOFfOYZywS4nuD31GhkHbNYlDk5CuDC68+hYJ0/eQeyCKJDA+g=="}, nil},
}
