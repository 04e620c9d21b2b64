package commandlink

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestAShortListIsUnchanged(t *testing.T) {
	command := []string{"sh", "-c", "", strings.Repeat("é", 4000)}
	got := List{[]Info{{PID: 2, Command: command, Cwd: "/app"}}}.Bounded().Commands
	if len(got) != 1 || !slices.Equal(got[0].Command, command) || got[0].Cwd != "/app" {
		t.Errorf("got %+v", got)
	}
}

func TestALongListFitsInOneMessage(t *testing.T) {
	for name, command := range map[string][]string{
		"escaped bytes":   {"sh", strings.Repeat("\x01", 100_000)},
		"long characters": {"sh", strings.Repeat("語", 100_000)},
		"empty arguments": make([]string, 100_000),
	} {
		for _, count := range []int{1, 64, maxListed + 1} {
			var list List
			for i := range count {
				list.Commands = append(list.Commands, Info{PID: uint32(i + 1), Command: command, Cwd: command[1]})
			}
			bounded := list.Bounded()
			text, err := json.Marshal(bounded)
			if err != nil || len(text) > MaxListBytes || len(bounded.Commands) != min(count, maxListed) {
				t.Fatalf("%s, %d times: %d commands take %d bytes: %v", name, count, len(bounded.Commands), len(text), err)
			}
			newest := bounded.Commands[len(bounded.Commands)-1]
			if last := newest.Command[len(newest.Command)-1]; newest.PID != uint32(count) || !strings.HasSuffix(last, ellipsis) || !utf8.ValidString(last) {
				t.Errorf("%s, %d times: the newest is %d, and ends with %.50q", name, count, newest.PID, last)
			}
		}
	}
}
