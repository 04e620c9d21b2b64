package harnesses_test

import (
	"encoding/xml"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const (
	filesAsRoot = "envd's file calls run as root"
	noFileUser  = "the adapter's file calls lack the parameter user"
)

// suites are the tests that frameworks publish for providers of sandboxes. Only a test that E2B itself
// cannot pass is excused. The reasons come from reading envd 0.6.13 and the adapters.
var suites = map[string]struct {
	tests   int
	options []string
	excused map[string]string
}{
	"langchain": {tests: 86, options: []string{"-o", "asyncio_mode=auto"}},
	"pydantic": {tests: 48, excused: map[string]string{
		"test_permission_denied_uses_builtin_error":                    filesAsRoot,
		"test_native_realpath_keeps_the_working_dir_and_missing_names": "the adapter has no native realpath, so the suite skips it",
	}},
	"inspect": {tests: 50, options: []string{"-o", "asyncio_mode=auto"}, excused: map[string]string{
		"test_read_file_not_allowed":                        filesAsRoot,
		"test_write_text_file_without_permissions":          filesAsRoot,
		"test_write_binary_file_without_permissions":        filesAsRoot,
		"test_read_file_as_user":                            noFileUser,
		"test_write_file_as_user":                           noFileUser,
		"test_exec_permission_error":                        "the adapter returns the shell's status 126, and raises nothing",
		"test_exec_as_nonexistent_user":                     "envd answers with an authentication error, which the adapter does not catch",
		"test_exec_large_command":                           "the adapter passes 1 MiB as one argument, and Linux allows 128 KiB",
		"test_exec_timeout_not_raised_on_fast_signal_death": "envd reports the status -1 for a signal",
	}},
}

// junitCase is a test in pytest's report.
type junitCase struct {
	Name     string `xml:"name,attr"`
	Children []struct {
		XMLName xml.Name
		Message string `xml:"message,attr"`
	} `xml:",any"`
}

// problem says why the test failed or was skipped, and is empty if it passed.
func (c junitCase) problem() string {
	for _, child := range c.Children {
		if kind := child.XMLName.Local; kind == "failure" || kind == "error" || kind == "skipped" {
			return kind + ": " + child.Message
		}
	}
	return ""
}

// checkProviderSuites needs the starter base.
func (s server) checkProviderSuites(t *testing.T) {
	for framework, suite := range sample(t, 1, suites) {
		t.Run(framework, func(t *testing.T) {
			cases := s.pytest(t, framework, suite.options)
			passed, excused := 0, 0
			for _, c := range cases {
				name, _, _ := strings.Cut(c.Name, "[")
				switch problem, reason := c.problem(), suite.excused[name]; {
				case problem == "" && reason == "":
					passed++
				case problem == "":
					t.Errorf("%s passes: remove its excuse", name)
				case reason == "":
					t.Errorf("%s: %s", name, problem)
				default:
					excused++
					t.Logf("%s is excused, because %s. %.300s", name, reason, problem)
				}
			}
			t.Logf("%d of %d passed", passed, len(cases))
			if len(cases) != suite.tests || excused != len(suite.excused) {
				t.Errorf("%d tests ran and %d were excused, want %d and %d", len(cases), excused, suite.tests, len(suite.excused))
			}
		})
	}
}

func (s server) pytest(t *testing.T, suite string, options []string) []junitCase {
	c, dir := s.For(t), t.TempDir()
	file, err := filepath.Abs(filepath.Join("suites", "test_"+suite+".py"))
	c.Check(err)
	return s.report(t, s.command(t, dir, "suite-"+suite, "python", pytestArgs(file, options...)...), dir)
}

func pytestArgs(file string, options ...string) []string {
	return append([]string{"-B", "-m", "pytest", "-q", "--tb=short", "--disable-warnings", "-p", "no:cacheprovider", "--junitxml", "report.xml", file}, options...)
}

// report runs pytest and returns its report. The exit status would not tell excused tests from others.
func (s server) report(t *testing.T, pytest *exec.Cmd, dir string) []junitCase {
	c := s.For(t)
	out, status := pytest.CombinedOutput()
	t.Logf("%s\n%v", out, status)
	text, err := os.ReadFile(filepath.Join(dir, "report.xml"))
	c.Check(err)
	var report struct {
		Cases []junitCase `xml:"testsuite>testcase"`
	}
	c.Check(xml.Unmarshal(text, &report))
	return report.Cases
}
