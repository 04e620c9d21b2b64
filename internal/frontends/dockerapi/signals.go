package dockerapi

import (
	"slices"
	"strconv"
	"strings"
)

const (
	sigkill    = 9
	sigterm    = 15
	lastSignal = 64
	exitKilled = 128 + sigkill
)

// signalNames are Linux's signals, from number 1. The client's own system may number them differently.
var signalNames = strings.Fields(`HUP INT QUIT ILL TRAP ABRT BUS FPE KILL USR1 SEGV USR2 PIPE ALRM TERM STKFLT
	CHLD CONT STOP TSTP TTIN TTOU URG XCPU XFSZ VTALRM PROF WINCH IO PWR SYS`)

// parseSignal reads a signal's name or number. It returns fallback for "".
func parseSignal(text string, fallback int) (int, error) {
	if text == "" {
		return fallback, nil
	}
	number, err := strconv.Atoi(text)
	if err != nil {
		number = slices.Index(signalNames, strings.TrimPrefix(strings.ToUpper(text), "SIG")) + 1
	}
	if number < 1 || number > lastSignal {
		return 0, invalid("invalid signal: %.30s", text)
	}
	return number, nil
}
