package cli

import (
	"encoding/csv"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/spf13/pflag"
)

// PairFlags adds --NAME, which takes NAME=VALUE or a comma-separated list of such
// pairs, and --NAME-literal with the shorthand short, which never splits. Both
// fill one map, and the last value of a name wins.
func (a *App) PairFlags(f *pflag.FlagSet, into *map[string]string, name, short, what string) {
	a.pairFlags(f, pairFlag{into: into}, name, short, what)
}

// SelectorFlags is like PairFlags, for pairs that must all match. It rejects two values for one name, because nothing
// has both, and the last one alone would select more than the user meant.
func (a *App) SelectorFlags(f *pflag.FlagSet, into *map[string]string, name, short, what string) {
	a.pairFlags(f, pairFlag{into: into, selects: true}, name, short, what)
}

func (a *App) pairFlags(f *pflag.FlagSet, whole pairFlag, name, short, what string) {
	literal := "--" + name + "-literal"
	if short != "" {
		literal = "-" + short
	}
	f.Var(&pairFlag{into: whole.into, selects: whole.selects, split: func(names []string) {
		a.Warnf("--%s was split at its commas into %s; to keep the commas in one value use %s NAME=VALUE, and for several pairs repeat the flag", name, strings.Join(names, ", "), literal)
	}}, name, what+" NAME=VALUE; A=1,B=2 is split into two pairs, with a warning")
	f.VarP(&whole, name+"-literal", short, what+" NAME=VALUE, with the value exactly as written")
}

type pairFlag struct {
	into    *map[string]string
	selects bool                 // see SelectorFlags
	split   func(names []string) // reports a split; nil: the flag never splits
}

func (f *pairFlag) String() string { return "" }

func (f *pairFlag) Type() string {
	if f.split == nil {
		return "stringArray"
	}
	return "stringToString"
}

func (f *pairFlag) Set(s string) error {
	var pairs []string
	if f.split != nil {
		pairs = splitPairs(s)
	}
	if pairs == nil {
		pairs = []string{s}
	}
	if *f.into == nil {
		*f.into = map[string]string{}
	}
	var names []string
	for _, pair := range pairs {
		name, value, err := CutPair(pair)
		if err != nil {
			return err
		}
		if len(pairs) > 1 {
			name = strings.TrimSpace(name)
		}
		if earlier, twice := (*f.into)[name]; f.selects && twice && earlier != value {
			return fmt.Errorf("%.64q is given twice with different values, and nothing can match both; run the command once for each value", name)
		}
		(*f.into)[name] = value
		names = append(names, name)
	}
	if len(pairs) > 1 {
		f.split(names)
	}
	return nil
}

// CutPair splits NAME=VALUE at its first equals sign.
func CutPair(s string) (name, value string, err error) {
	name, value, ok := strings.Cut(s, "=")
	switch {
	case !ok || strings.TrimSpace(name) == "":
		return "", "", errors.New("must be NAME=VALUE")
	case !utf8.ValidString(s):
		return "", "", errors.New("must be UTF-8 text")
	}
	return name, value, nil
}

// splitPairs returns the pairs of A=1,B=2, where a whole pair may stand in double
// quotes as in CSV. It returns nil unless all of s has that form.
func splitPairs(s string) []string {
	r := csv.NewReader(strings.NewReader(s))
	pairs, err := r.Read()
	if err != nil || r.InputOffset() < int64(len(s)) || len(pairs) == 1 && !strings.HasPrefix(s, `"`) {
		return nil
	}
	for _, pair := range pairs {
		if _, _, err := CutPair(pair); err != nil {
			return nil
		}
	}
	return pairs
}
