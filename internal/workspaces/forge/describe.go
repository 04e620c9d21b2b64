package forge

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

const (
	beginMarker = "<!-- paddock:begin (Paddock replaces this section when it updates the pull request) -->"
	endMarker   = "<!-- paddock:end -->"

	maxDescription = 65536 // GitHub's limit in characters, the lowest of the three
	maxTitle       = 100   // characters; with a prefix and zero-width spaces it stays below the forges' 255
)

// sourceLine matches the URL in a prompt from Discussion.Prompt, if it is safe in Markdown.
var sourceLine = lazyregexp.New(`^.*\n(https://[\w.:/-]{1,300}/\d{1,10})(?:\n|$)`)

// Report is what a pull request says about a run. All of its text may be untrusted.
type Report struct {
	RunID                     string
	Task                      string // the prompt
	Summary                   string // the agent's last message
	InputTokens, OutputTokens int64
	Estimated                 bool     // some of the tokens are estimates
	Hosts                     []string // that the sandbox contacted
	Check                     *Check   // nil if the run has no check
}

// Check is the result of a run's check.
type Check struct {
	Command      string
	State        string // passed, failed, timed_out, running or not_run
	ExitCode     int
	Milliseconds int64
	Output       string
}

// Describe returns the title and the description of a run's pull request. The report's text appears
// only as inert code blocks: it cannot mention people, run commands, close issues or load images.
func Describe(r Report) (title, body string) {
	parts := []string{beginMarker}
	section := func(heading, text string, limit int, tail bool) {
		if strings.TrimSpace(text) != "" {
			parts = append(parts, heading, codeBlock(text, limit, tail))
		}
	}
	task := quotedPart().ReplaceAllString(r.Task, "") // a link replaces the quoted discussion
	if source := sourceLine.FindStringSubmatch(task); task != r.Task && source != nil {
		parts = append(parts, "Started from <"+source[1]+">.")
	}
	section("### Task", task, 8<<10, false)
	section("### The agent's summary", r.Summary, 16<<10, false)
	if c := r.Check; c != nil {
		section("### Check: "+c.outcome(), "$ "+c.Command, 2<<10, false)
		section("Its output:", c.Output, 8<<10, true)
	}
	estimated := ""
	if r.Estimated {
		estimated = " (includes estimates)"
	}
	section("### Run", fmt.Sprintf("Paddock run:     %s\nTokens:          %d in, %d out%s\nHosts contacted: %s",
		oneLine(r.RunID), r.InputTokens, r.OutputTokens, estimated, cmp.Or(oneLine(strings.Join(r.Hosts, ", ")), "none")), 4<<10, false)
	return titleOf(r), strings.Join(append(parts, endMarker), "\n\n")
}

func (c *Check) outcome() string {
	took := (time.Duration(c.Milliseconds) * time.Millisecond).Round(100 * time.Millisecond)
	switch c.State {
	case "passed":
		return fmt.Sprintf("passed in %s", took)
	case "failed":
		return fmt.Sprintf("failed with exit status %d in %s", c.ExitCode, took)
	case "timed_out":
		return fmt.Sprintf("timed out after %s", took)
	case "running":
		return "still running"
	}
	return "not run"
}

// titleOf returns the first line of the task.
func titleOf(r Report) string {
	line, _, _ := strings.Cut(strings.TrimLeft(plain(fault.Clip(r.Task, 4<<10)), "# \t\n"), "\n")
	title := []rune(cmp.Or(oneLine(line), oneLine("Paddock run "+r.RunID)))
	if len(title) > maxTitle {
		title = append(title[:maxTitle-1], '…')
	}
	// A title has no code block around it, and a bot may copy it into Markdown.
	return strings.NewReplacer("![", "!"+zeroWidthSpace+"[", "<", "<"+zeroWidthSpace).Replace(disarm(string(title)))
}

// mergeDescription replaces Paddock's section of a description. If a person removed one of its
// markers, the old text is theirs, and the section is added at the end.
func mergeDescription(current, section string) string {
	before, after := current, ""
	if start, end := sectionOf(current); end > 0 {
		before, after = current[:start], current[end:]
	}
	if before != "" && !strings.HasSuffix(before, "\n") {
		before += "\n\n"
	}
	for _, text := range []string{section, beginMarker + "\n\nThe run's report does not fit in this description.\n\n" + endMarker} {
		if merged := before + text + after; len([]rune(merged)) <= maxDescription {
			return merged
		}
	}
	return current
}

// sectionOf returns the bounds of the last complete section, or zeros.
func sectionOf(description string) (start, end int) {
	start = strings.LastIndex(description, beginMarker)
	if start < 0 {
		return 0, 0
	}
	length := strings.Index(description[start:], endMarker)
	if length < 0 {
		return 0, 0
	}
	return start, start + length + len(endMarker)
}
