package archtest

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const reasonText = `\b(s|row|next|now|was|holder|sandbox|reported|there)\.(Reason\b|GetReason\(\))`

// phaseRules match code that bypasses sandbox.Phase, sandbox.Cause or sandbox.NextStep.
var phaseRules = []struct {
	pattern, example, allowedIn, instead string
}{
	{`[pP]ending\.(Idle|Move|Cause|PausedBy|Loss|WantedUS)\b`, `s.Lifecycle.Pending.Idle`, "", "use the methods of sandbox.Sandbox"},
	{`Transition\{[^}]*\b(Idle|Move|Cause|PausedBy|Loss):`, `sandbox.Transition{Memory: true, Idle: true}`, "", "use the methods in sandbox/marks.go"},
	{`sandbox\.Paused (&&|\|\|) [\w.]+\.HostID [!=]= ""`, `s.State == sandbox.Paused && s.HostID == ""`, "", "use Sandbox.Detached"},
	{`strings\.(Contains|Has|Cut|Index|Equal)\w*\([^,]*([rR]eason|\.Error\b|\.Damage\b)`, `strings.HasPrefix(reason, "lost")`, "", "use a fault code, Sandbox.Cause or Sandbox.Loss"},
	{reasonText + ` [!=]= ("[^"]|[^"])|switch ` + reasonText + ` \{`, `row.Reason == sandbox.ReasonRequest`, "", "use Sandbox.Cause or Sandbox.Loss"},
	{`INSTR\((\w+\.)?wish|wish LIKE`, `INSTR(s.wish, ?)`, "store/sandboxdb/phase.go", "add a condition to sandboxdb/phase.go"},
	{`INSTR\((\w+\.)?request|request LIKE|bytes\.(Contains|Index)\([\w.]*[rR]equest,`, `INSTR(request, ?)`, "", "use Sandbox.Options, or in SQL Tx.HasField"},
	{`sandbox\.NextStep\(`, `sandbox.NextStep(s, c, p)`, "master/lifecycle/resumer.go", "use lifecycle's resumer"},
	{`Transition\(.*OnResumeRequested`, `svc.requestTransition(ctx, id, sandbox.OnResumeRequested, f)`, "master/lifecycle/resume.go", "use lifecycle's resumer"},
	{`Moves\.Relocate\(`, `svc.Moves.Relocate(ctx, o, "", opts)`, "master/lifecycle/relocate.go", "use lifecycle's resumer, as Service.WithHost does"},
}

func TestOnlyPackageSandboxReadsMarksAndReasons(t *testing.T) {
	sources := map[string]string{}
	for _, dir := range []string{"master", "store/sandboxdb", "store/durabledb", "store/tenantdb", "backup", "roleapi"} {
		err := fs.WalkDir(os.DirFS(".."), dir, func(path string, _ fs.DirEntry, err error) error {
			if path == "master/templates" { // it decides nothing about sandboxes
				return fs.SkipDir
			}
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			text, err := os.ReadFile("../" + path)
			sources[path] = string(text)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, rule := range phaseRules {
		pattern := regexp.MustCompile(rule.pattern)
		if !pattern.MatchString(rule.example) {
			t.Errorf("%s does not match %s", pattern, rule.example)
		}
		for path, text := range sources {
			if found := pattern.FindString(text); found != "" && path != rule.allowedIn {
				t.Errorf("%s has `%s`: %s", path, found, rule.instead)
			}
		}
	}
}

func TestAResumeHasOneLoop(t *testing.T) {
	files, err := filepath.Glob("../master/lifecycle/*.go")
	if err != nil {
		t.Fatal(err)
	}
	methods, repeats := regexp.MustCompile(`(?m)^func \(r \*resumer\) (\w+).*\{\n(\t.*\n|\n)*`), regexp.MustCompile(`\t(for|goto) |r\.run\(|svc\.(Hold|Resume|WithHost)\(`)
	var loops []string
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, method := range methods.FindAllStringSubmatch(string(text), -1) {
			for range repeats.FindAllString(method[0], -1) {
				loops = append(loops, method[1])
			}
		}
	}
	if !slices.Equal(loops, []string{"run"}) {
		t.Errorf("the resumer has loops in %v, want one in run: add a step to sandbox.NextStep instead", loops)
	}
}
