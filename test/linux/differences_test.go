package linux_test

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const guide = "docs/reference/gvisor-tools.md"

// difference is a way in which gVisor is known to differ from Linux.
type difference struct {
	// symptom is the first cell of its row in the guide.
	symptom string
	// names matches the whole names of the tests and observations that show it.
	names string
	// intermittent says that they agree with Linux in some runs or phases.
	intermittent bool
}

var differences = []difference{
	{symptom: "`setfacl` or `setcap` on a volume fails with `Operation not supported`", names: `/volume/(\w+_acl|capabilities)(/.*)?`},
	{symptom: "`mknod` of a device on a volume fails with `Operation not permitted`", names: `/volume/umask/device`},
	{symptom: "A FIFO or socket on a volume is gone after a start from files", names: `/volume/kept_special_files(/.*)?`, intermittent: true},
	{symptom: "A program on a volume loses its setuid and setgid bits when root writes to it", names: `/volume/setuid_file/(write|truncate)-by-root`},
	{symptom: "`open` with `O_TMPFILE` on a volume or a host mount fails with `Operation not supported`", names: `/volume/tmpfile(/linked)?`},
	{symptom: "`lseek` with `SEEK_DATA` or `SEEK_HOLE` fails with `Invalid argument`", names: `test\.test_posix\.PosixTester\.test_fs_holes`},
	{symptom: "`fcntl` with `F_NOTIFY` fails with `Invalid argument`", names: `test\.test_fcntl\.TestFcntl\.test_fcntl_64_bit`},
	{
		symptom: "Data that was just sent over loopback TCP is not yet readable",
		names:   `test\.test_epoll\.TestEPoll\.test_control_and_wait`, intermittent: true,
	},
	{
		symptom: "`recvmsg` does not set `MSG_CTRUNC` when it cuts off IPv6 control messages",
		names:   `test\.test_socket\.Recvmsg(Into)?RFC3542AncillaryUDP6Test\.test(Single|Second)CmsgTrunc(1|2Int|InData|Len0Minus1)`,
	},
}

func (d difference) matches(name string) bool {
	return regexp.MustCompile("^(" + d.names + ")$").MatchString(name)
}

func isListed(name string) bool {
	return slices.ContainsFunc(differences, func(d difference) bool { return d.matches(name) })
}

// reportUnlisted fails the test for each name that no known difference explains.
func reportUnlisted(t *testing.T, differing []string, gvisor, linux results) {
	t.Helper()
	for _, name := range differing {
		if !isListed(name) {
			t.Errorf("%s differs. Fix it, or list it in differences_test.go and %s.\nLinux:  %s\ngVisor: %s", name, guide, linux[name], gvisor[name])
		}
	}
}

// reportOutdated fails the test for each name that is listed as a difference although gVisor gets it right.
func reportOutdated(t *testing.T, agreeing []string) {
	t.Helper()
	for _, d := range differences {
		for _, name := range agreeing {
			if !d.intermittent && d.matches(name) {
				t.Errorf("%s no longer differs. Correct %q in differences_test.go and %s.", name, d.symptom, guide)
			}
		}
	}
}

func TestGuideListsEachDifference(t *testing.T) {
	text, err := os.ReadFile("../../" + guide)
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range differences {
		if !strings.Contains(string(text), "\n| "+d.symptom+" |") {
			t.Errorf("%s has no row for %q", guide, d.symptom)
		}
	}
}
