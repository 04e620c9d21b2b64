// Package kernel is gVisor's. scripts/runsc.sh adds this file to it: a first process that
// other processes cannot kill or stop, and that does not poll.
package kernel

import (
	"time"

	"gvisor.dev/gvisor/pkg/abi/linux"
)

// The monitor thread of the Go runtime wakes up every goMonitorTick while a program is active.
// In the guest, that was about a quarter of the system calls of a request.
const goMonitorTick, initSlack = 20 * time.Microsecond, time.Millisecond

// WithSlack returns how long a sleep of d takes. Those of the guest's monitor thread are made
// longer, as timer slack does on Linux.
func (t *Task) WithSlack(d time.Duration) time.Duration {
	if t.tg == t.k.globalInit && d >= goMonitorTick {
		return max(d, initSlack)
	}
	return d
}

// initDiscards reports whether t belongs to the sandbox's first process and the
// signal must be discarded as Linux does: it comes from another process of the
// sandbox, and has no handler. That includes SIGKILL and SIGSTOP, and blocked signals:
// the guest blocks all of them while it handles one, and they would kill it afterwards.
//
// Preconditions: The signal mutex must be locked.
func (t *Task) initDiscards(info *linux.SignalInfo) bool {
	if t.tg != t.k.globalInit {
		return false
	}
	if info.Code != linux.SI_USER && info.Code != linux.SI_TKILL && info.Code != linux.SI_QUEUE {
		return false
	}
	if info.PID() <= 1 { // from outside the sandbox, or from the process itself
		return false
	}
	sig := linux.Signal(info.Signo)
	return sig != linux.SIGCONT && t.tg.signalHandlers.actions[sig].Handler == linux.SIG_DFL
}
