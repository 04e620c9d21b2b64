package main

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/sandbox"
)

func printSandbox(w io.Writer, s cubeapi.Sandbox) {
	printf(w, "sandbox_id:\t%s\nstatus:\t%s\ntemplate_id:\t%s\nhost:\t%s\nip:\t%s\ncpu:\t%dm\nmemory:\t%d MiB\ndisk:\t%d MiB\n", s.SandboxID, s.Status, s.TemplateID, s.HostID, s.SandboxIP, s.MilliCPU, s.MemBytes>>20, s.DiskBytes>>20)
	if s.ShmBytes > 0 {
		printf(w, "shm:\t%s\n", sandbox.FormatBytes(s.ShmBytes))
	}
	printf(w, "created_at:\t%s\ndriver:\t%s\nends_at:\t%s\n", s.CreatedAt, s.Driver, endOf(s))
	if s.Timeout > 0 {
		printf(w, "timeout:\t%s, then %s\n", time.Duration(s.Timeout)*time.Second, s.OnTimeout)
	}
	if s.KeptBytes > 0 {
		printf(w, "kept:\t%d MiB, memory: %t\n", s.KeptBytes>>20, s.Memory)
	}
	if len(s.Labels) > 0 {
		printf(w, "labels:\t%s\n", labelWords(s.Labels))
	}
	printNetwork(w, s.Network)
	if len(s.Ports) > 0 {
		printf(w, "exposed_ports:\t%s\n", strings.ReplaceAll(strings.Trim(fmt.Sprint(s.Ports), "[]"), " ", ","))
	}
	switch e := s.StartExit; {
	case e == nil:
	case e.Code < 0:
		printf(w, "start_command:\texited (status unknown)\n")
	case e.Signal != "":
		printf(w, "start_command:\texited with status %d (signal: %s)\n", e.Code, e.Signal)
	default:
		printf(w, "start_command:\texited with status %d\n", e.Code)
	}
	if s.Reason != "" {
		printf(w, "reason:\t%s\n", oneLine(s.Reason))
	}
}

func printNetwork(w io.Writer, n *cubeapi.NetworkConfig) {
	if n == nil {
		n = &cubeapi.NetworkConfig{}
	}
	printf(w, "internet_access:\t%t\n", n.AllowInternetAccess != nil && *n.AllowInternetAccess)
	if len(n.AllowOut) > 0 {
		printf(w, "allow_out:\t%s\n", words(n.AllowOut))
	}
	if len(n.DenyOut) > 0 {
		printf(w, "deny_out:\t%s\n", words(n.DenyOut))
	}
	printf(w, "public_traffic:\t%t\n", n.AllowPublicTraffic == nil || *n.AllowPublicTraffic)
}

// sizesOf is the resolved sizes of a sandbox, for a message.
func sizesOf(s *cubeapi.Sandbox) string {
	return fmt.Sprintf("%s, %s memory, %s disk", sandbox.FormatCPU(s.MilliCPU), sandbox.FormatBytes(s.MemBytes), sandbox.FormatBytes(s.DiskBytes))
}

// warnOverridden reports --cpu and --memory values that the template's or the
// snapshot's own sizes replaced.
func (a *app) warnOverridden(asked cubeapi.Quantity, s *cubeapi.Sandbox) {
	if n, err := sandbox.MilliCPU(asked.CPU); err == nil && n != s.MilliCPU {
		a.warnf("--cpu %s has no effect: the template or snapshot sets %s", asked.CPU, sandbox.FormatCPU(s.MilliCPU))
	}
	if n, err := sandbox.Bytes(asked.Mem, "Mi"); err == nil && n != s.MemBytes {
		a.warnf("--memory %s has no effect: the template or snapshot sets %s", asked.Mem, sandbox.FormatBytes(s.MemBytes))
	}
}

// warnBareShm reports a --shm-size without a unit, which Docker counts in bytes.
func (a *app) warnBareShm(size string) {
	if n, err := sandbox.Bytes(size, "Mi"); err == nil && !sandbox.HasUnit(size) {
		a.warnf("--shm-size %s has no unit and counts in MiB: it means %s", size, sandbox.FormatBytes(n))
	}
}
