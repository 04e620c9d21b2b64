package forge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
)

const (
	maxCheckPages   = 20
	maxFailedChecks = 20
	maxCheckBytes   = 1500
	maxAnnotations  = 10 // of one check
)

// failedStates are the results of a CI job, in any of the APIs, that call for a fix.
var failedStates = []string{"failure", "failed", "error", "timed_out", "startup_failure"}

// FailedCheck is a CI job that failed on a pull request's newest commit. It has no log, which may hold secrets.
type FailedCheck struct{ Name, State, Details string }

// String returns the check as it appears in a prompt.
func (f FailedCheck) String() string {
	return "## Failed CI check\n" + quote(strings.TrimSpace(fmt.Sprintf("%s (%s)\n%s", f.Name, f.State, f.Details)))
}

// wireCheck has the fields of a check run, a commit status and a pipeline's job.
type wireCheck struct {
	ID                        int64
	Name, Context             string
	Conclusion, State, Status string
	Description               string
	AllowFailure              bool   `json:"allow_failure"`
	FailureReason             string `json:"failure_reason"`
	Output                    struct {
		Title, Summary string
		Annotations    int `json:"annotations_count"`
	}
}

type wirePipeline struct {
	ID     int64
	Status string
	Errors string `json:"yaml_errors"`
}

// readChecks adds the checks that failed. If the forge refuses to list them, the discussion is still of use.
func (c *Client) readChecks(ctx context.Context, d *Discussion, pipeline wirePipeline) {
	commit := d.Pull.Commit
	if d.Pull.State != Open || len(commit) > 64 || !commitID.MatchString(commit) {
		return
	}
	read := func(path string, query url.Values) {
		more, err := listIn(ctx, c, path, c.kind != GitLab, query, maxCheckPages, func(w wireCheck) bool { return c.addCheck(ctx, d, w) })
		switch {
		case errors.Is(err, fault.ForgeNotFound): // CI is turned off, or the commit is only in a fork
		case errors.Is(err, fault.ForgeForbidden), errors.Is(err, fault.ForgeAuthFailed):
			d.gap("some CI checks were not read, because that needs a token with more rights")
		case err != nil:
			d.gap("some CI checks were not read (" + fault.Of(err).Name + ")")
		case more:
			d.gap(gapChecks)
		}
	}
	switch c.kind {
	case GitHub:
		read("/commits/"+commit+"/check-runs", nil)
		fallthrough
	case Gitea:
		read("/commits/"+commit+"/status", nil)
	case GitLab:
		if pipeline.ID != 0 { // it may have run on the result of a merge, which is another commit
			for _, jobs := range []string{"jobs", "bridges"} {
				read(fmt.Sprintf("/pipelines/%d/%s", pipeline.ID, jobs), url.Values{"scope[]": {"failed"}})
			}
		}
		read("/repository/commits/"+commit+"/statuses", nil)
		if len(d.Checks) == 0 { // the pipeline is invalid, or its jobs are in a fork
			c.addCheck(ctx, d, wireCheck{Name: "pipeline", Status: pipeline.Status, Description: pipeline.Errors})
		}
	}
}

const gapChecks = "there are too many CI checks, so some are left out"

// addCheck returns false if d has no room for more checks.
func (c *Client) addCheck(ctx context.Context, d *Discussion, w wireCheck) bool {
	f := FailedCheck{Name: short(cmp.Or(w.Name, w.Context), 200), State: cmp.Or(w.Conclusion, w.State, w.Status)}
	switch {
	case !slices.Contains(failedStates, f.State), w.AllowFailure:
		return true
	case c.kind != GitHub && slices.ContainsFunc(d.Checks, func(seen FailedCheck) bool { return seen.Name == f.Name }):
		return true // GitLab's jobs are statuses too
	case len(d.Checks) == maxFailedChecks:
		d.gap(gapChecks)
		return false
	}
	details := []string{w.Description, w.FailureReason, w.Output.Title}
	if w.Output.Annotations > 0 {
		details = append(details, c.annotations(ctx, w.ID)...)
	}
	details = slices.DeleteFunc(append(details, w.Output.Summary), func(text string) bool { return text == "" })
	f.Details = strings.Clone(fault.Clip(visible(strings.Join(details, "\n")), maxCheckBytes))
	d.Checks = append(d.Checks, f)
	return true
}

// annotations returns the errors that a check run on GitHub has attached to lines.
func (c *Client) annotations(ctx context.Context, run int64) (lines []string) {
	var all bounded[struct {
		Path, Message string
		Line          int    `json:"start_line"`
		Level         string `json:"annotation_level"`
	}]
	_, _ = c.call(ctx, http.MethodGet, fmt.Sprintf("/check-runs/%d/annotations?per_page=%d", run, pageSize), nil, &all) // the check is named without them
	for _, a := range all {
		if a.Level == "failure" && len(lines) < maxAnnotations {
			lines = append(lines, fmt.Sprintf("%s:%d: %s", short(a.Path, 200), a.Line, short(a.Message, 400)))
		}
	}
	return lines
}
