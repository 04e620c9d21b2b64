package systemd

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

var shellBlock = regexp.MustCompile("(?s)```sh\n(.*?)```")

// guide returns the commands of each section of the install guide that has any.
func guide(t *testing.T) map[string]string {
	t.Helper()
	text, err := os.ReadFile(repository + "/docs/guides/install.md")
	must(t, err)
	sections := map[string]string{}
	for section := range strings.SplitSeq(string(text), "\n## ") {
		heading, _, _ := strings.Cut(section, "\n")
		for _, block := range shellBlock.FindAllStringSubmatch(section, -1) {
			sections[heading] += block[1]
		}
	}
	return sections
}

// smallTemplate replaces the starter template, whose build is too slow under emulation.
// test/starters runs those commands unchanged.
var smallTemplate = strings.NewReplacer(
	"tpl starter base", `tpl create-from-image --image "$IMAGE" --alias first`, "sandbox create base", "sandbox create first")

// follow runs a section of the guide as it is written, apart from smallTemplate.
func (m *vm) follow(t *testing.T, heading string) string {
	t.Helper()
	script := guide(t)[heading]
	if script == "" {
		t.Fatalf("the install guide has no commands under %q", heading)
	}
	return m.run(t, smallTemplate.Replace(script))
}

// This test needs no machine, so `make test` notices a section that the others do not run.
func TestEverySectionOfTheGuideIsRun(t *testing.T) {
	sources := outside(t, "cat ./*_test.go")
	for heading := range guide(t) {
		if !strings.Contains(sources, `.follow(t, "`+heading+`")`) {
			t.Errorf("no test runs the commands under %q", heading)
		}
	}
}
