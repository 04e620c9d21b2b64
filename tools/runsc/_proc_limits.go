// Package proc is gVisor's. scripts/runsc.sh adds this file to it.
package proc

import (
	"bytes"
	"strings"

	"gvisor.dev/gvisor/pkg/context"
	"gvisor.dev/gvisor/pkg/sentry/kernel"
)

// Generate makes /proc/cpuinfo follow the CPU limit. The file is recognized by its content,
// because checkpoints hold it as this static type.
func (s *staticFileSetStat) Generate(ctx context.Context, buf *bytes.Buffer) error {
	if !strings.HasPrefix(s.Data, "processor") {
		return s.StaticData.Generate(ctx, buf)
	}
	buf.WriteString(cpuInfoData(kernel.KernelFromContext(ctx)))
	return nil
}
