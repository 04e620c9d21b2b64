// Package input parses hand-written input: YAML documents, durations and booleans. It returns either the
// value as written or an error that explains the mistake. Package textfile reads and decodes the files.
package input

import (
	"bytes"
	"fmt"
)

// LineError is an error at one line of the input. Line is 0 if it is unknown.
type LineError struct {
	Line    int
	Message string
}

func (e *LineError) Error() string {
	if e.Line == 0 {
		return e.Message
	}
	return fmt.Sprintf("line %d: %s", e.Line, e.Message)
}

// pasteHint returns a hint if line is a copy-and-paste artifact, such as a code fence, and otherwise "".
func pasteHint(line []byte) string {
	switch line = bytes.TrimSpace(line); {
	case bytes.HasPrefix(line, []byte("```")):
		return "the line is a Markdown code fence: remove it"
	case bytes.HasPrefix(line, []byte("//")):
		return "comments with // are not allowed: remove the line"
	}
	return ""
}

// notUTF8 is the message for text in an encoding that cannot be recognized.
const notUTF8 = "the text is not UTF-8 (it may be Latin-1 or Windows-1252): save the file as UTF-8"
