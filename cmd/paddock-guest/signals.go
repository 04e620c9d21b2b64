package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"
)

// fatalSignals would end or stop a Go program. Real faults of the guest are not
// affected: the runtime passes on SIGSEGV and the like only when they were sent.
var fatalSignals = []os.Signal{
	syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGILL, syscall.SIGTRAP, syscall.SIGABRT, syscall.SIGBUS, syscall.SIGFPE,
	syscall.SIGSEGV, syscall.SIGTERM, syscall.SIGSTKFLT, syscall.SIGTSTP, syscall.SIGTTIN, syscall.SIGTTOU, syscall.SIGSYS,
}

// untilStopped returns a context that SIGTERM or SIGINT ends, except in the first
// process of a sandbox: that one discards signals, and its host ends it with SIGKILL.
func untilStopped() (context.Context, context.CancelFunc) {
	if os.Getpid() != 1 {
		return signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	}
	// Children would inherit signal.Ignore, while a handler is reset by exec.
	signal.Notify(make(chan os.Signal, 1), fatalSignals...)
	return context.WithCancel(context.Background())
}
