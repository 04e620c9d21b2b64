package template

// The starter templates. E2B's SDKs use the first three by default.
const (
	StarterBase        = "base"
	StarterInterpreter = "code-interpreter-v1"
	StarterDesktop     = "desktop"
	StarterDocker      = "docker"
)

// StarterRemedy returns advice on building a missing starter template, or "" for any other name.
func StarterRemedy(name string) string {
	if name != StarterBase && name != StarterInterpreter && name != StarterDesktop && name != StarterDocker {
		return ""
	}
	return "build it with `paddock tpl starter " + name + "`, or ask the operator to share it"
}
