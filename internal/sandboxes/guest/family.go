package guest

import (
	"bytes"
	"errors"
	"os"
	"strconv"
	"syscall"
)

// maxFreezeRounds bounds the search for processes that are forked during a kill.
const maxFreezeRounds = 16

// family identifies a child of the guest and the processes that it has started.
type family struct {
	pid int
	// session is the ID of the session and the process group in which the child started. It equals pid
	// if the child leads them, and is 0 once the ID has been reused.
	session int
}

// forgetReused drops the ID of f's session if a later child has it. That can happen once f has left it.
func (f *family) forgetReused(later family) {
	if f.session == later.session || f.session == later.pid {
		f.session = 0
	}
}

// signal sends s to the process group of f. SIGKILL goes to the whole session, because a shell with job
// control puts each job in its own group. The caller ensures that f.pid has not been reaped.
func (f family) signal(s syscall.Signal) error {
	if f.session == f.pid {
		if s == syscall.SIGKILL {
			for _, p := range listProcesses() {
				if p.session == f.pid {
					_ = syscall.Kill(p.pid, s) // it may have exited
				}
			}
		}
		return syscall.Kill(-f.pid, s)
	}
	if f.session != 0 && !errors.Is(syscall.Kill(f.session, 0), syscall.ESRCH) {
		f.session = 0 // the leader has exited, so this is another process
	}
	if s == syscall.SIGKILL {
		for pid := range f.freeze() {
			_ = syscall.Kill(pid, s) // it may have exited
		}
	}
	// The child may have moved to a group of its own, or to that of one of its jobs.
	group, err := syscall.Getpgid(f.pid)
	if err != nil {
		return err
	}
	if f.session != 0 && f.session != group {
		_ = syscall.Kill(-f.session, s) // the group may be empty
	}
	return syscall.Kill(-group, s)
}

// freeze stops the child, its descendants and the other members of their sessions, and returns them.
// Once stopped, none can fork or lose its parent. Only a daemon that has left both its parent and its
// session is spared.
func (f family) freeze() map[int]bool {
	found, sessions := map[int]bool{}, map[int]bool{f.pid: true}
	if f.session != 0 {
		sessions[f.session] = true
	}
	for range maxFreezeRounds {
		before := len(found)
		for list, grew := listProcesses(), true; grew; {
			grew = false
			for _, p := range list {
				if !found[p.pid] && (p.pid == f.pid || found[p.parent] || sessions[p.session]) {
					_ = syscall.Kill(p.pid, syscall.SIGSTOP) // it may have exited
					found[p.pid], sessions[p.session], grew = true, true, true
				}
			}
		}
		if len(found) == before {
			break
		}
	}
	return found
}

type processIDs struct{ pid, parent, session int }

// listProcesses returns the processes in /proc, except those whose session is not visible.
func listProcesses() (list []processIDs) {
	entries, _ := os.ReadDir("/proc") // signals to groups work without it
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		stat, _ := os.ReadFile("/proc/" + e.Name() + "/stat") // it may have exited
		// The command name in parentheses may contain anything. The fields after it are state, parent,
		// group and session.
		fields := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:])
		if len(fields) < 4 {
			continue
		}
		parent, _ := strconv.Atoi(string(fields[1]))
		if session, _ := strconv.Atoi(string(fields[3])); session > 0 {
			list = append(list, processIDs{pid, parent, session})
		}
	}
	return list
}
