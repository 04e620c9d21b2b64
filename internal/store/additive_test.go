package store

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// firstAdditiveStep follows the last step of version 0.3.0.
const firstAdditiveStep = 30

var (
	sqlComment  = regexp.MustCompile(`(?m)^--.*$`)
	destructive = regexp.MustCompile(`(?i)\b(DROP|RENAME|MODIFY|TRUNCATE|DELETE FROM|CHANGE COLUMN|ALTER COLUMN)\b`)
	addedColumn = regexp.MustCompile(`(?i)ADD COLUMN [^,;]*`)
)

// widening has the steps that only make columns longer.
var widening = map[string]bool{"0052_image_names.sql": true}

// The previous release runs and starts on this schema, so it must find all that it knows, and its inserts must work.
func TestMigrationsOnlyAdd(t *testing.T) {
	for _, dialect := range []string{"sqlite", "mysql"} {
		list := migrationsOf(dialect)
		if len(list) != LatestStep() {
			t.Errorf("%s has %d steps, want %d", dialect, len(list), LatestStep())
		}
		for i, m := range list {
			if !strings.HasPrefix(m.name, fmt.Sprintf("%04d_", i+1)) {
				t.Errorf("%s: step %d is %s", dialect, i+1, m.name)
			}
			if i+1 < firstAdditiveStep {
				continue
			}
			text := sqlComment.ReplaceAllString(m.text, "")
			if word := destructive.FindString(text); word != "" && (word != "MODIFY" || !widening[m.name]) {
				t.Errorf("%s/%s has %s", dialect, m.name, word)
			}
			for _, column := range addedColumn.FindAllString(text, -1) {
				if strings.Contains(column, "NOT NULL") && !strings.Contains(column, "NOT NULL DEFAULT") {
					t.Errorf("%s/%s: %s needs a default", dialect, m.name, column)
				}
			}
		}
	}
}
