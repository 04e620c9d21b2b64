package cli

import (
	"encoding/csv"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/input"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// normalizeFlags makes every flag of c and its subcommands accept the syntax of package input for
// its type, and reject other values with a readable error.
func normalizeFlags(c *cobra.Command) {
	for _, set := range []*pflag.FlagSet{c.Flags(), c.PersistentFlags()} {
		set.VisitAll(func(f *pflag.Flag) {
			if _, ok := f.Value.(earlyFlag); ok {
				return
			}
			if list, ok := f.Value.(pflag.SliceValue); ok && strings.HasSuffix(f.Value.Type(), "Slice") {
				f.Value = &listFlag{Value: f.Value, SliceValue: list}
			} else if read := flagParsers[f.Value.Type()]; read != nil && !isTimeoutFlag(f) {
				f.Value = scalarFlag{f.Value, read}
			} else {
				return
			}
			if f.DefValue == "0s" || f.DefValue == "[]" {
				f.DefValue = "" // pflag hides these defaults for its own types only
			}
		})
	}
	for _, sub := range c.Commands() {
		normalizeFlags(sub)
	}
}

// flagParsers convert a value to the form that pflag parses, by flag type.
var flagParsers = map[string]func(string) (string, error){
	"int": parseInt, "int32": parseInt, "int64": parseInt, "uint64": parseInt,
	"duration": func(s string) (string, error) {
		d, err := input.Duration(s)
		return d.String(), err
	},
	"bool": func(s string) (string, error) {
		b, err := input.Bool(s)
		return strconv.FormatBool(b), err
	},
	"float64": func(s string) (string, error) {
		s = strings.TrimSpace(s)
		if _, err := strconv.ParseFloat(s, 64); err != nil {
			return "", errors.New("must be a number, such as 0.5")
		}
		return s, nil
	},
}

var errRange = errors.New("the number is out of range")

func parseInt(s string) (string, error) {
	n, err := input.Int(s)
	return n.String(), err
}

type scalarFlag struct {
	pflag.Value
	read func(string) (string, error)
}

func (f scalarFlag) Set(s string) error {
	s, err := f.read(s)
	if err == nil && f.Value.Set(s) != nil {
		return errRange
	}
	return err
}

// listFlag is a list whose items are separated by commas or line breaks. Space
// around an item and empty items are ignored; double quotes protect a comma.
type listFlag struct {
	pflag.Value
	pflag.SliceValue
	given bool
}

func (f *listFlag) Set(s string) error {
	if !utf8.ValidString(s) {
		return errors.New("must be UTF-8 text")
	}
	r := csv.NewReader(strings.NewReader(strings.TrimSpace(s)))
	r.TrimLeadingSpace, r.FieldsPerRecord = true, -1
	lines, err := r.ReadAll()
	if err != nil {
		return errors.New(`separate items with commas; an item with a comma or a quote goes in double quotes, with each " in it doubled`)
	}
	var items []string
	if f.given {
		items = f.GetSlice()
	}
	before, numbers := len(items), strings.HasPrefix(f.Type(), "int")
	for _, line := range lines {
		for _, item := range line {
			if item = strings.TrimSpace(item); item == "" {
				continue
			}
			if numbers {
				if item, err = parseInt(item); err != nil {
					return errors.New("must be whole numbers separated by commas")
				}
			}
			items = append(items, item)
		}
	}
	if len(items) == before && (s != "" || numbers) {
		return errors.New("the list is empty")
	}
	f.given = true
	if f.Replace(items) != nil {
		return errRange
	}
	return nil
}

// RequireUTF8 rejects text that JSON would change on its way to the master.
func RequireUTF8(what string, texts ...string) error {
	for _, s := range texts {
		if !utf8.ValidString(s) {
			return fault.New(fault.InvalidInput, "%s is not UTF-8 text and cannot be sent unchanged", what)
		}
	}
	return nil
}

// TimeoutFlag is a sandbox's timeout: a duration, or never.
type TimeoutFlag struct {
	Duration time.Duration // negative for never
	Given    bool
}

func isTimeoutFlag(f *pflag.Flag) bool {
	_, ok := f.Value.(*TimeoutFlag)
	return ok
}

// never is the timeout that does not expire. Users may also write it as -1s.
const never = -time.Second

func (f *TimeoutFlag) Type() string { return "duration" }

func (f *TimeoutFlag) String() string {
	if !f.Given {
		return ""
	}
	return f.Duration.String()
}

func (f *TimeoutFlag) Set(s string) (err error) {
	f.Duration, f.Given = never, true
	if strings.EqualFold(strings.TrimSpace(s), "never") {
		return nil
	}
	if f.Duration, err = input.Duration(s); err != nil {
		return fmt.Errorf("%w; or write never", err)
	}
	if f.Duration < 0 && f.Duration != never {
		return errors.New("must not be negative; write never to disable the timeout")
	}
	return nil
}

// Seconds returns d in the API's whole seconds. A duration over zero stays over
// zero, because 0 has a meaning of its own.
func (a *App) Seconds(d time.Duration) int64 {
	n := client.Seconds(d)
	if d > 0 && d%time.Second != 0 {
		a.Warnf("timeouts are whole seconds: %s is rounded to %ds", d, n)
	}
	return n
}

// maxPassword bounds what --registry-password-stdin reads.
const maxPassword = 1 << 16

// ReadPassword returns standard input without its final line break.
func (a *App) ReadPassword() (string, error) {
	text, err := textfile.ReadAll(a.Stdin, maxPassword)
	if err != nil {
		return "", fault.Wrap(fault.InvalidInput, err, "--registry-password-stdin")
	}
	password := strings.TrimRight(string(text), "\r\n")
	a.warnIfQuoted("registry password", password)
	return password, nil
}

// WarnUnitlessShm reports a --shm-size without a unit, which Docker counts in bytes.
func (a *App) WarnUnitlessShm(size string) {
	if n, err := sandbox.Bytes(size, "Mi"); err == nil && !sandbox.HasUnit(size) {
		a.Warnf("--shm-size %s has no unit and is read as MiB: it means %s", size, sandbox.FormatBytes(n))
	}
}

// AliasFlag makes --alias another spelling of the flag --name. Help lists the alias
// in the usage of --name.
func AliasFlag(flags *pflag.FlagSet, name, alias string) {
	target := flags.Lookup(name)
	target.Usage += " (alias: --" + alias + ")"
	flags.AddFlag(&pflag.Flag{Name: alias, Value: aliasFlag{target}, NoOptDefVal: target.NoOptDefVal, Hidden: true})
}

type aliasFlag struct{ target *pflag.Flag }

func (f aliasFlag) String() string { return f.target.Value.String() }

// Type is not the target's, so that normalizeFlags leaves parsing to the target.
func (f aliasFlag) Type() string { return "alias" }

func (f aliasFlag) Set(s string) error {
	f.target.Changed = true
	return f.target.Value.Set(s)
}
