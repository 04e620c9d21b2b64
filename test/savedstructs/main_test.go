package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

const original = `package kernel

type flags uint32

type Task struct {
	id, parent int
	flags      flags
	timer      *timer ` + "`state:\"nosave\"`" + `
}

type timer struct{ due int }

func (t *Task) StateTypeName() string { return "kernel.Task" }
`

func tree(t *testing.T, source string) string {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "task.go"), []byte(source), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestOnlyChangesToSavedTypesAreReported(t *testing.T) {
	for _, c := range []struct{ old, changed, want string }{
		{"id, parent int", "parent int\nid int // a comment", ""},
		{"due int", "due, period int64", ""},
		{"id, parent int", "id, parent int\ncache []byte `state:\"nosave\"`", `Task loses [] and gains ["cache []byte nosave"]`},
		{"id, parent int", "id, parent, limit int", `Task loses [] and gains ["limit int"]`},
		{"id, parent int", "id int", `Task loses ["parent int"]`},
		{"id, parent int", "id, parent int64", `gains ["id int64" "parent int64"]`},
		{"id, parent int", "id, parent int `state:\"nosave\"`", `Task loses ["id int" "parent int"]`},
		{"*timer `state:\"nosave\"`", "*timer", `Task loses ["timer *timer nosave"] and gains ["timer *timer"]`},
		{"flags uint32", "flags string", `flags loses ["uint32"]`},
		{"type timer", "func (*timer) StateTypeName() string\ntype timer", `timer loses [] and gains`},
	} {
		found, err := changes(tree(t, original), tree(t, strings.Replace(original, c.old, c.changed, 1)), []string{"task.go"})
		if got := strings.Join(found, "\n"); err != nil || !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: got %q, want %q: %v", c.changed, got, c.want, err)
		}
	}
	if found, err := changes(tree(t, original), tree(t, original+"\n"), []string{"task.go", "kernel_state_autogen.go"}); err != nil || len(found) != 1 {
		t.Errorf("changed generated code: got %q, %v", found, err)
	}
	if _, err := changes(tree(t, original), tree(t, original), []string{"task.go"}); err == nil {
		t.Error("a tree without the patches was accepted")
	}
	if _, err := changes(tree(t, original), tree(t, original), []string{"."}); !errors.Is(err, syscall.EISDIR) {
		t.Errorf("an unreadable file: %v", err)
	}
}
