package source

import (
	"cmp"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
)

const defaultRegistry = "https://registry.npmjs.org/"

// npmConfig holds the settings of the user's .npmrc. A project's .npmrc is not read: it would
// let any repository choose where the user's tokens go.
type npmConfig map[string]string

var npmVariable = regexp.MustCompile(`\$\{\w+\}`)

func npmEnv(name string) string {
	name = "npm_config_" + name
	return cmp.Or(os.Getenv(name), os.Getenv(strings.ToUpper(name)))
}

func readNPMConfig() npmConfig {
	file := npmEnv("userconfig")
	if home, err := os.UserHomeDir(); file == "" && err == nil {
		file = filepath.Join(home, ".npmrc")
	}
	text, _ := textfile.ReadFile(file) // most users have none
	config := npmConfig{}
	for line := range strings.Lines(string(text)) {
		// A comment's name starts with ; or #, so it matches no setting.
		if name, value, ok := strings.Cut(line, "="); ok {
			config[strings.TrimSpace(name)] = npmVariable.ReplaceAllStringFunc(strings.Trim(strings.TrimSpace(value), `"'`), os.ExpandEnv)
		}
	}
	return config
}

// registry returns where a package comes from, and the token for that registry, if any.
func (c npmConfig) registry(pkg string) (registry *url.URL, token string, err error) {
	scope, _, _ := strings.Cut(pkg, "/")
	registry, err = url.Parse(cmp.Or(c[scope+":registry"], npmEnv("registry"), c["registry"], defaultRegistry))
	if err != nil || registry.Host == "" || registry.Scheme != "https" && registry.Scheme != "http" {
		return nil, "", fault.New(fault.AgentDownloadFailed, "the configured npm registry is not an http or https URL")
	}
	for prefix := registry.Host + strings.TrimSuffix(registry.Path, "/"); token == ""; {
		token = cmp.Or(c["//"+prefix+"/:_authToken"], c["//"+prefix+":_authToken"])
		parent := strings.LastIndex(prefix, "/")
		if parent < 0 {
			break
		}
		prefix = prefix[:parent]
	}
	return registry, token, nil
}
