// Package boot is gVisor's. scripts/runsc.sh adds this file to it: the interface that
// internal/cubelet/runsc/limits.go uses.
package boot

import (
	"encoding/json"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"gvisor.dev/gvisor/pkg/sentry/fsimpl/tmpfs"
	"gvisor.dev/gvisor/pkg/sentry/kernel"
	"gvisor.dev/gvisor/pkg/sentry/pgalloc"
)

// limitsAnnotation holds kernel.Limits as JSON.
const limitsAnnotation = "dev.paddock.limits"

func init() { tmpfs.Admit = kernel.AdmitFile }

// applyLimits runs before any program of a new or restored sandbox does.
func (l *Loader) applyLimits() error {
	text, ok := l.root.spec.Annotations[limitsAnnotation]
	if !ok {
		return nil
	}
	var limits kernel.Limits
	if err := json.Unmarshal([]byte(text), &limits); err != nil {
		return fmt.Errorf("annotation %s: %w", limitsAnnotation, err)
	}
	// The sandbox's standard error, duplicated because its first process may close it.
	if log, err := unix.Dup(startingStdioFD + 2); err == nil {
		kernel.OOMLog = os.NewFile(uintptr(log), "log")
	}
	kernel.DropGarbage()
	return l.k.SetLimits(limits)
}

// ClaimArgs is what a warm sandbox gets from the create that claims it.
type ClaimArgs struct {
	Limits   kernel.Limits
	Hostname string
}

// Claim changes the limits and the hostname of a running sandbox. As with a name from the
// bundle, a later restore replaces this one.
func (cm *containerManager) Claim(args *ClaimArgs, _ *struct{}) error {
	cm.l.k.RootUTSNamespace().RestoreSpecValues(args.Hostname, cm.l.root.spec.Domainname)
	return cm.l.k.SetLimits(args.Limits)
}

// LimitEvents reports what the limits have caused.
func (cm *containerManager) LimitEvents(_ *struct{}, events *kernel.LimitEvents) error {
	*events = kernel.ReadLimitEvents()
	return nil
}

func (o *RestoreOpts) delayPrefetch() {
	if o.Background {
		pgalloc.DelayPrefetch()
	}
}

// canRestore reports whether a checkpoint has the format of this build. Builds of one
// gVisor revision were released without a version; drop that case when the pin moves.
func canRestore(checkpoint, current string) bool {
	return checkpoint == current || checkpoint == "VERSION_MISSING" && current == "paddock-v0.0.0-20260905035102-160fafc42237"
}
