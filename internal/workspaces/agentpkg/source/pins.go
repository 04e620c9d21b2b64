package source

// pins lists every npm package of the known agents' default versions, and the programs that all
// versions get. To move one, replace its version, its dist.integrity and the dependencies that are installed.
var pins = []release{
	{Tarball{"opencode-linux-x64", "1.19.6", "sha512-SUQS023u46+2+wMUej1Cm8VSFpHUd2c6cO4m2r7suRaCgrdIjR1iXr7ebl31xb/gHzaYS65xnj1fxRqHpzhU1A=="}, nil},
	{Tarball{"opencode-linux-arm64", "1.19.6", "sha512-WnlZe6BgxKMeauniWrfiKNSq2tkz4FGwAdsBMeN5WPwsxURVu6Qm2eQuv1SvmJYGEmNKxyVfX3m1worvcP+c9Q=="}, nil},
	{Tarball{"@agentclientprotocol/codex-acp", "2.14.1", "sha512-EMERhUTjDFSj1w/yt5f/dp3uSri+cn0qmrPpGE0ez5dDjdmDUouqGYKDJBcWwAcD1NXJ0CG4wspCilLct+hxuw=="}, map[string]string{
		"@openai/codex": "^0.177.3",
	}},
	{Tarball{"@openai/codex", "0.177.4", "sha512-lfogbYX9uDPAxBbIsVx1RbkYqwmi3Ir8EtY5O/yc3C2/lw0wFT91gNxh52Pv3jAymVjG67t5xByWEms3IX7rpw=="}, nil},
	{Tarball{"@openai/codex", "0.177.4-linux-x64", "sha512-DRvCCqRt4krDATyxcEYVHHniCshGkSlDOAyZXp0APe1y9F3ZFlDnNKZSnGVtQVUPhjR/h5t4GeT8jCp/kUnfFw=="}, nil},
	{Tarball{"@openai/codex", "0.177.4-linux-arm64", "sha512-vjnkpPe0ZsQRgJSin3gjQ7pxkwXwjNKl6JCVna1aATurelz76ezktRGvjhkZY+T8GK/bGsjFiBgVAtOXt1nM1Q=="}, nil},
	{Tarball{"@agentclientprotocol/claude-agent-acp", "0.117.1", "sha512-Rop5/GkKlJxsEolZKiWgXafiEWv5zFV4EjiMekAGYJAhGGZRoHuAZ6iIptRIuxfeswGKc7QCwOymkSzbpFUOXw=="}, map[string]string{
		"@agentclientprotocol/sdk":       "2.14.0",
		"@anthropic-ai/claude-agent-sdk": "0.3.341",
		"diff":                           "9.0.0",
		"zod":                            "4.6.7",
	}},
	{Tarball{"@agentclientprotocol/sdk", "2.14.0", "sha512-gIfxCVWL2utf8I84YBmQZN69QodUSrgAyaU2rWyd2eNQ+ZXQbue/hPGIAPye4x3zJ4RwAjJpe9qdaRg59xhjyg=="}, nil},
	{Tarball{"@anthropic-ai/claude-agent-sdk", "0.3.341", "sha512-9GtZkaI4F8a9l9PwbpVuVge9APCz60EfLYSHCeVH8QaBq9WYtvPlLRasBFqTrD7MetGCnQQgf0uuHCaFA0n4nA=="}, nil},
	{Tarball{"@anthropic-ai/claude-agent-sdk-linux-x64", "0.3.341", "sha512-7gEHGizE/TRsx8PBGa3IPx0ix+ClA57l/dBkz1SPRvJHsvTZE5ShvmGuyro2uHxgjh3nNZn2/BK4Y+LvwaOdfA=="}, nil},
	{Tarball{"@anthropic-ai/claude-agent-sdk-linux-arm64", "0.3.341", "sha512-Pj2ntKiZLCmIDHeppt8syvGvOEAGpVA3Us3T1AGgzX/gz/LYmBmMfs4buCVoK0+CKWv8kxTvMWfFYamVEkHFXg=="}, nil},
	{Tarball{"diff", "9.0.0", "sha512-svtcdpS8CgJyqAjEQIXdb3OjhFVVYjzGAPO8WGCmRbrml64SPw/jJD4GoE98aR7r25A0XcgrK3F02yw9R/vhQw=="}, nil},
	{Tarball{"zod", "4.6.7", "sha512-g8W2D2kU6a8untc053fX1uVBKzM7yqAxW/3zwk83+6RyF2+SKOuV+c0wBDhUwzV1PaGapmZH+rmcUzPf+3CGwg=="}, nil},
	{Tarball{"@google/gemini-cli", "0.72.0", "sha512-xPmxRGr5Aur4/Kru8qdLNYxpXgc68UcHeQiu4Kt96HqH+5SMU32ND66tZCtgTkYeCC2uKrGP6MzIepOk/yl5ww=="}, nil},
	{Tarball{"@oven/bun-linux-x64-baseline", "1.4.5", "sha512-s8yMwYcFnnrA178gji0gZbkE2WVDej/Ti1x770oPfihxyRxSMNhGhiAQNXV53aDeraZxksdvKV/RAdQBCd0qPA=="}, nil},
	{Tarball{"@oven/bun-linux-aarch64", "1.4.5", "sha512-4BXmsSKnjOrlGWqZV4x/oWa7AVoR+B6lCXddMzOAXBIm3t50eslg9wb66gmtW1AamEQ1l1CDvmmruysEhqOWMg=="}, nil},
	{Tarball{"@vscode/ripgrep-linux-x64", "1.18.0", "sha512-mQ3bVrUpnD2vs7QT0vX90Lt0cnUq467uFtEktIdsJJmW296RoSULRGqWgzG1AKxyBpNDD6l4ZO4qKf6SgyC23Q=="}, nil},
	{Tarball{"@vscode/ripgrep-linux-arm64", "1.18.0", "sha512-lQ/5zTG++U0E3IhVgS4EPTTn/U4okncaRMM5GOFfOYZywS4nuD31GhkHbNYlDk5CuDC68+hYJ0/eQeyCKJDA+g=="}, nil},
}
