package page

import (
	"regexp"
	"slices"
	"strings"
)

// varying matches the values that differ between two runs of an example.
var varying = regexp.MustCompile(strings.Join([]string{
	`\b[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\b`,                      // a UUID
	`\d{4}-\d\d-\d\d([T ]\d\d:\d\d(:\d\d)?(\.\d+)?(Z|[+-]\d\d:?\d\d)?)?`, // a date
	`\b\d+:\d\d(:\d\d)?(\.\d+)?\b`,                                       // a time of day
	`\b\d+(\.\d+){3}\b`,                                                  // an IP address
	`[0-9a-f]{7,}\b`,                                                     // an ID, a key or a commit
	`\b(\d+(\.\d+)? ?(ms|µs|s|m|h|d))+\b`,                                // a duration
	`\b\d+(\.\d+)? ?([kKMGT]i?B|[KMGT]i|B|bytes)\b`,                      // a size
	`\b\d{1,3}(,\d{3})+\b|\b\d{4,}(\.\d+)?\b`,                            // a large number
}, "|"))

// onlyIfSlow matches the lines that the CLI prints only when a step takes long.
var onlyIfSlow = regexp.MustCompile(`^(not started yet;|waiting for a builder)`)

var (
	columnGap  = regexp.MustCompile(`\s{2,}`)
	columnName = regexp.MustCompile(`\S+( \S+)*`)
	headerLine = regexp.MustCompile(`^[A-Z][^a-z]*$`)
)

// Matches reports whether the real output of a step is what the page shows. It ignores white space and the values
// that vary. On the page, "..." stands for any text in a line, or by itself for any lines, and a table may lack columns.
func Matches(shown, actual string) bool {
	shownLines := strings.Split(shown, "\n")
	var pattern strings.Builder
	for _, line := range normalize(shownLines) {
		if line == "..." {
			pattern.WriteString(`(.*\n)*`)
			continue
		}
		quoted := strings.NewReplacer(` \.\.\. `, `.*`, ` \.\.\.`, `.*`, `\.\.\. `, `.*`, `\.\.\.`, `.*`).Replace(regexp.QuoteMeta(line))
		pattern.WriteString(quoted + `\n`)
	}
	var text strings.Builder
	for _, line := range normalize(withShownColumns(shownLines, strings.Split(actual, "\n"))) {
		text.WriteString(line + "\n")
	}
	return regexp.MustCompile(`\A` + pattern.String() + `\z`).MatchString(text.String())
}

// normalize drops empty lines and notices of slowness, collapses white space, and replaces each varying value with the same sign.
func normalize(lines []string) (normal []string) {
	for _, line := range lines {
		words := strings.Fields(varying.ReplaceAllString(line, "#"))
		if len(words) > 0 && !onlyIfSlow.MatchString(line) {
			normal = append(normal, strings.Join(words, " "))
		}
	}
	return normal
}

// withShownColumns removes from the real output's tables the columns that the page leaves out.
func withShownColumns(shown, actual []string) []string {
	actual = slices.Clone(actual)
	var kept [][2]int // the columns to keep of the current table, as ranges of characters
	for i, line := range actual {
		if strings.TrimSpace(line) == "" {
			kept = nil
		} else if columns := shownColumns(shown, line); columns != nil {
			kept = columns
		}
		if kept == nil {
			continue
		}
		characters := []rune(line)
		actual[i] = ""
		for _, column := range kept {
			actual[i] += string(characters[min(column[0], len(characters)):min(column[1], len(characters))]) + " "
		}
	}
	return actual
}

// shownColumns returns the ranges of a real header's columns that a header on the page names, or nil if there is no such header.
func shownColumns(shown []string, header string) [][2]int {
	if !headerLine.MatchString(header) {
		return nil
	}
	const endOfLine = 1 << 20
	ranges, end := map[string][2]int{}, endOfLine
	for _, at := range slices.Backward(columnName.FindAllStringIndex(header, -1)) {
		ranges[header[at[0]:at[1]]] = [2]int{at[0], end}
		end = at[0]
	}
	for _, line := range shown {
		names := columnGap.Split(strings.TrimSpace(line), -1)
		var columns [][2]int
		for _, name := range names {
			if column, found := ranges[name]; found {
				columns = append(columns, column)
			}
		}
		if len(columns) == len(names) {
			return columns
		}
	}
	return nil
}
