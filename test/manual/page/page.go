// Package page reads the examples of a page of the manual, and compares the output that the page shows with the real one.
// CONTRIBUTING.md describes the format for those who write a page.
package page

import (
	"regexp"
	"strings"
)

// Kind says how a step is run.
type Kind int

// The kinds of steps.
const (
	Script  Kind = iota // shell commands that must succeed
	Console             // one shell command, whose output the page shows
	Python              // Python code that must not raise an exception
	File                // the contents of a file
)

// Step is one thing that a reader of the page does.
type Step struct {
	Kind Kind
	Line int    // where the step's block starts on the page
	Text string // the commands, the code or the file's contents
	Name string // the name of a File

	Output      string
	ShowsOutput bool
}

var (
	// element matches a comment or a fenced block, which may be indented in a list.
	element      = regexp.MustCompile("(?ms)<!-- *(.*?) *-->|^( *)```(\\w*)\n(.*?)^ *```")
	hereDocument = regexp.MustCompile(`<<-?['"]?([A-Z]+)\b`)
)

// Steps returns the steps of a page in order. It returns none if the page says that it is not run.
func Steps(text string) []Step {
	var steps []Step
	skipNext, fileName, afterPython := false, "", false
	for _, at := range element.FindAllStringSubmatchIndex(text, -1) {
		line := 1 + strings.Count(text[:at[0]], "\n")
		if at[2] >= 0 {
			directive, argument, _ := strings.Cut(text[at[2]:at[3]], ":")
			switch directive {
			case "not run on this page":
				return nil
			case "not run":
				skipNext = true
			case "file":
				fileName = strings.TrimSpace(argument)
			case "before":
				steps = append(steps, Step{Kind: Script, Line: line, Text: argument})
				afterPython = false
			}
			continue
		}
		indent, language := text[at[4]:at[5]], text[at[6]:at[7]]
		body := strings.ReplaceAll("\n"+text[at[8]:at[9]], "\n"+indent, "\n")[1:]
		isPython := false
		switch {
		case skipNext:
		case fileName != "":
			steps = append(steps, Step{Kind: File, Line: line, Text: body, Name: fileName})
		case language == "sh":
			steps = append(steps, Step{Kind: Script, Line: line, Text: body})
		case language == "console":
			steps = append(steps, consoleSteps(body, line)...)
		case language == "python":
			steps = append(steps, Step{Kind: Python, Line: line, Text: body})
			isPython = true
		case language == "text" && afterPython:
			steps[len(steps)-1].Output = body
			steps[len(steps)-1].ShowsOutput = true
		}
		skipNext, fileName, afterPython = false, "", isPython
	}
	return steps
}

// consoleSteps divides a transcript into its commands, each with the output below it.
func consoleSteps(transcript string, line int) (steps []Step) {
	continues, terminator := false, ""
	for text := range strings.Lines(transcript) {
		command, isCommand := strings.CutPrefix(text, "$ ")
		switch {
		case terminator != "":
			steps[len(steps)-1].Text += text
			if strings.TrimSpace(text) == terminator {
				terminator = ""
			}
			continue
		case continues:
			steps[len(steps)-1].Text += text
		case isCommand:
			steps = append(steps, Step{Kind: Console, Line: line, Text: command, ShowsOutput: true})
		default:
			if len(steps) > 0 {
				steps[len(steps)-1].Output += text
			}
			continue
		}
		continues = strings.HasSuffix(text, "\\\n")
		if m := hereDocument.FindStringSubmatch(text); m != nil {
			terminator = m[1]
		}
	}
	return steps
}
