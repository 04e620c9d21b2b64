package cli

import (
	"errors"
	"maps"
	"os"
	"strings"

	"github.com/spf13/pflag"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
)

// EnvFlags are --env and --env-file.
type EnvFlags struct {
	pairs map[string]string
	files []string
}

func (e *EnvFlags) AddTo(f *pflag.FlagSet) {
	f.VarP(inheritingFlag{&pairFlag{into: &e.pairs}}, "env", "e", "environment variable NAME=VALUE; NAME alone takes your own value; may be repeated")
	f.StringArrayVar(&e.files, "env-file", nil, "`file` of environment variables, with NAME=VALUE on each line; -e overrides it")
}

// Values returns the variables of both flags, or nil if there are none.
func (e *EnvFlags) Values(a *App) (map[string]string, error) {
	if len(e.files) == 0 {
		return e.pairs, nil
	}
	all := map[string]string{}
	for _, path := range e.files {
		text, err := textfile.ReadFile(path)
		if err != nil {
			return nil, fault.Wrap(fault.InvalidInput, err, "--env-file")
		}
		if err := a.parseDotenv(path, string(text), all); err != nil {
			return nil, err
		}
	}
	maps.Copy(all, e.pairs)
	return all, nil
}

// inheritingFlag takes the value of a bare NAME from this process's environment.
type inheritingFlag struct{ pflag.Value }

func (f inheritingFlag) Set(s string) error {
	if strings.Contains(s, "=") {
		return f.Value.Set(s)
	}
	value, set := os.LookupEnv(s)
	if !set {
		return errors.New("must be NAME=VALUE, or the name of an exported variable")
	}
	return f.Value.Set(s + "=" + value)
}
