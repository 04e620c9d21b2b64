package cli

import (
	"cmp"
	"io"
	"strings"
)

// Change is the result of a call that returns no object, such as a delete.
type Change struct {
	Kind   string `json:"kind"`   // such as "sandbox"
	ID     string `json:"id"`     // as the command line named it, but a sandbox's ID in place of its name
	Result string `json:"result"` // such as "deleted"
}

// ShowData prints v as JSON or YAML. In the table format it prints nothing.
func (a *App) ShowData(v any) error { return a.Show(v, func(io.Writer) {}) }

// ShowEach calls do for every item, even after a failure, and passes the results of the successful
// calls, if any, to ShowData as one list.
func ShowEach[T any](a *App, items []string, do func(string) (T, error)) error {
	var results []T
	err := ForEach(items, func(item string) error {
		result, err := do(item)
		if err == nil {
			results = append(results, result)
		}
		return err
	})
	if len(results) == 0 {
		return err
	}
	return cmp.Or(err, a.ShowData(results))
}

// ChangeEach is ShowEach for calls that return no object. done has the kind and the result of each
// Change, such as "sandbox deleted".
func (a *App) ChangeEach(items []string, done string, do func(string) error) error {
	kind, result, _ := strings.Cut(done, " ")
	return ShowEach(a, items, func(item string) (Change, error) {
		err := do(item)
		if err == nil {
			Printf(a.Stderr, "%s: %s\n", done, item)
		}
		return Change{Kind: kind, ID: item, Result: result}, err
	})
}
