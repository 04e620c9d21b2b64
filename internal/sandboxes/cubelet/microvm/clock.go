package microvm

import (
	"os"
	"regexp"
	goruntime "runtime"
	"strconv"
)

var bogoMIPS = regexp.MustCompile(`(?m)^bogomips\s*: (\d+)\.(\d\d)$`)

// clockArg tells an emulated kernel the frequency of its time-stamp counter, which is the host's. If the kernel
// measures it on a busy host, its clock can run several times too fast. The result is empty if the frequency is unknown.
func clockArg() string {
	info, err := os.ReadFile("/proc/cpuinfo")
	m := bogoMIPS.FindSubmatch(info)
	if err != nil || m == nil || goruntime.GOARCH != "amd64" {
		return ""
	}
	hundredths, err := strconv.Atoi(string(m[1]) + string(m[2]))
	if err != nil {
		return ""
	}
	return " tsc_early_khz=" + strconv.Itoa(hundredths*5) // on x86, BogoMIPS are twice the counter's MHz
}
