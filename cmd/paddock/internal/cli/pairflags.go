package cli

import (
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/spf13/pflag"
)

// PairFlag adds a flag that takes one NAME=VALUE, and can be repeated. The last value of a name wins.
func PairFlag(f *pflag.FlagSet, into *map[string]string, name, short, what string) {
	f.VarP(&pairFlag{into: into}, name, short, what+" NAME=VALUE; may be repeated")
}

// SelectorFlag is like PairFlag, for pairs that must all match. It rejects two values for one name, because nothing
// has both, and the last one alone would select more than the user meant.
func SelectorFlag(f *pflag.FlagSet, into *map[string]string, name, short, what string) {
	f.VarP(&pairFlag{into: into, selects: true}, name, short, what+" NAME=VALUE; may be repeated")
}

type pairFlag struct {
	into    *map[string]string
	selects bool // see SelectorFlag
}

func (f *pairFlag) String() string { return "" }

func (f *pairFlag) Type() string { return "stringArray" }

func (f *pairFlag) Set(s string) error {
	name, value, err := CutPair(s)
	if err != nil {
		return err
	}
	if earlier, twice := (*f.into)[name]; f.selects && twice && earlier != value {
		return fmt.Errorf("%.64q is given twice with different values, and nothing can match both; run the command once for each value", name)
	}
	if *f.into == nil {
		*f.into = map[string]string{}
	}
	(*f.into)[name] = value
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
