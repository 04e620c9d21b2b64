package e2b

import (
	"cmp"
	"fmt"
	"math"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

const buildLogPage = 500

type buildLogEntry struct {
	Timestamp string `json:"timestamp"`
	Level     string `json:"level"`
	Message   string `json:"message"`
}

type buildReason struct {
	Message    string          `json:"message"`
	Step       string          `json:"step"` // a number, "base" or "finalize"
	LogEntries []buildLogEntry `json:"logEntries"`
}

type buildStatus struct {
	TemplateID string          `json:"templateID"`
	BuildID    string          `json:"buildID"`
	Status     string          `json:"status"`
	LogEntries []buildLogEntry `json:"logEntries"`
	Logs       []string        `json:"logs"`
	Reason     *buildReason    `json:"reason,omitempty"`
	jobProgress
}

var (
	// A queued job is "building": E2B's "waiting" is a build that its client has not started.
	jobStatuses = map[string]string{client.StatusReady: "ready", client.StatusFailed: "error"}
	buildLevels = []string{"debug", "info", "warn", "error"}
	failedStep  = regexp.MustCompile(`^step (\d+|base): `)
	unknownUser = regexp.MustCompile(`^(step \d+): (invalid username: '.*'): \w+$`)
)

// buildJob returns the job of the build in the path. The list of templates names builds by job ID.
func (c *call) buildJob() (*client.Job, error) {
	id := c.r.PathValue("build")
	if strings.HasPrefix(id, template.JobPrefix) {
		return c.api.GetJob(c.ctx, id)
	}
	requestID, _, err := parseBuildID(id)
	if err != nil {
		return nil, err
	}
	return c.api.GetJobOfRequest(c.ctx, requestID)
}

func (c *call) buildStatus() error {
	offset, offsetErr := c.number("logsOffset", 0, 0, math.MaxInt32)
	limit, limitErr := c.number("limit", buildLogPage, 0, buildLogPage)
	j, err := c.buildJob() // before the log, so that the log of a finished job is complete
	if err := cmp.Or(offsetErr, limitErr, err); err != nil {
		return err
	}
	log, err := c.api.JobLogs(c.ctx, j.JobID, offset, 0)
	if err != nil {
		return err
	}
	entries := []buildLogEntry{}
	for _, l := range log.Lines {
		// Clients count entries to get the next offset, so each dropped line needs one.
		for int64(len(entries)) < min(l.Seq-1-offset, limit) {
			entries = append(entries, buildLogEntry{Timestamp: l.At, Level: "debug"})
		}
		entries = append(entries, buildEntry(l))
	}
	out := buildStatus{
		TemplateID: c.r.PathValue("name"), BuildID: c.r.PathValue("build"), Status: cmp.Or(jobStatuses[j.Status], "building"),
		LogEntries: c.atLevel(entries[:min(int64(len(entries)), limit)]), Logs: []string{}, jobProgress: progressOf(j),
	}
	for _, e := range out.LogEntries {
		out.Logs = append(out.Logs, e.Message)
	}
	if j.Status == client.StatusFailed {
		out.Reason = &buildReason{Message: printable(c.failureOf(j)), Step: "finalize", LogEntries: []buildLogEntry{}}
		if m := failedStep.FindStringSubmatch(j.ErrorMessage); m != nil {
			out.Reason.Step = m[1]
		}
	}
	return c.reply(http.StatusOK, out)
}

// failureOf returns the message of a failed build, in E2B's words if a command's user does not exist.
func (c *call) failureOf(j *client.Job) string {
	m := unknownUser.FindStringSubmatch(j.ErrorMessage)
	if m == nil {
		return j.ErrorMessage
	}
	lines, _ := c.wholeLog(j.JobID) // the master's message will do without it
	for _, l := range slices.Backward(lines) {
		if _, command, ok := strings.Cut(l.Line, "("+m[1]+") RUN "); ok {
			return fmt.Sprintf("failed to run command '%s': command failed: unauthenticated: %s", command, m[2])
		}
	}
	return j.ErrorMessage
}

func (c *call) wholeLog(jobID string) (lines []client.JobLogLine, err error) {
	for page := (client.JobLogResponse{}); ; {
		page, err = c.api.JobLogs(c.ctx, jobID, page.Next, 0)
		if lines = append(lines, page.Lines...); err != nil || len(page.Lines) < buildLogPage {
			return lines, err
		}
	}
}

// buildLogs returns a page of the log that starts at a time, in either direction.
func (c *call) buildLogs() error {
	backward := c.query("direction") == "backward"
	cursor, cursorErr := c.number("cursor", 0, 0, math.MaxInt64)
	limit, limitErr := c.number("limit", maxPage, 0, maxPage)
	j, err := c.buildJob()
	if err := cmp.Or(cursorErr, limitErr, err); err != nil {
		return err
	}
	lines, err := c.wholeLog(j.JobID)
	if err != nil {
		return err
	}
	entries := []buildLogEntry{}
	for _, l := range lines {
		if at := timeOf(l.At).UnixMilli(); cursor == 0 || backward && at <= cursor || !backward && at >= cursor {
			entries = append(entries, buildEntry(l))
		}
	}
	if entries = c.atLevel(entries); backward {
		slices.Reverse(entries)
	}
	return c.reply(http.StatusOK, map[string]any{"logs": entries[:min(int64(len(entries)), limit)]})
}

func timeOf(timestamp string) time.Time {
	t, _ := time.Parse(time.RFC3339, timestamp) // the master's own format
	return t
}

func buildEntry(l client.JobLogLine) buildLogEntry {
	e := buildLogEntry{Timestamp: l.At, Level: "info", Message: printable(l.Line)}
	if strings.HasPrefix(l.Line, "warning: ") {
		e.Level = "warn"
	}
	return e
}

// atLevel removes the entries below the level of the query.
func (c *call) atLevel(entries []buildLogEntry) []buildLogEntry {
	least := slices.Index(buildLevels, c.query("level"))
	return slices.DeleteFunc(entries, func(e buildLogEntry) bool { return slices.Index(buildLevels, e.Level) < least })
}

// printable removes control characters from a sandbox's output, which clients print as it is.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) && r != '\n' && r != '\t' {
			return -1
		}
		return r
	}, text)
}
