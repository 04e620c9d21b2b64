package runsc

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
)

// This file is the client of the limits patches in tools/runsc/patches.

const (
	limitsAnnotation = "dev.paddock.limits"
	// hostTasks is how many of the host's processes and threads are set aside for each
	// process inside.
	hostTasks = 4
	// maxResponse bounds a response of the sandbox's kernel, in bytes.
	maxResponse = 4 << 10
)

// encodeLimits returns the limits of s as the sandbox's kernel reads them.
func encodeLimits(s runtime.Sandbox) json.RawMessage {
	cpus := s.CPUs()
	if s.Unnamed {
		cpus = 1 // else the guest would start a scheduler thread for each core of the host
	}
	processes := s.PIDs / hostTasks
	if n := s.Privileges.MaxProcesses; n > 0 && n < processes {
		processes = n + 1 // with the guest
	}
	return fmt.Appendf(nil, `{"MemBytes":%d,"CPUs":%d,"MilliCPU":%d,"Processes":%d,"ShmBytes":%d,"OneCore":%t}`,
		s.MemBytes, cpus, s.MilliCPU, processes, s.Shm(), s.OneCore)
}

// cgroupMounts returns the mount of gVisor's own cgroup files, which show the limits. A stock
// build gets none, because they would show the host's size.
func (d *Driver) cgroupMounts(s runtime.Sandbox) []specs.Mount {
	if !d.patched {
		return nil
	}
	access := "ro"
	if slices.Contains(s.Privileges.Capabilities, capSysAdmin) { // it could mount them itself
		access = "rw"
	}
	return []specs.Mount{{Destination: "/sys/fs/cgroup", Type: "cgroup", Source: "cgroup", Options: []string{"nosuid", "noexec", "mode=755", access}}}
}

// Headroom covers what is allocated before the OOM killer has reacted, and what the
// sandbox's kernel does not count, such as page tables: see runtime.Driver.
func (d *Driver) Headroom(memBytes int64) int64 {
	if !d.patched {
		return 0
	}
	return 64<<20 + min(memBytes/16, 1<<30)
}

// SaveHeadroom is for gVisor's encoder, which holds a record of each object of the sandbox's
// kernel until it is done. Saving a sandbox full of empty files takes about twice its memory
// on top: see runtime.Driver.
func (d *Driver) SaveHeadroom(memBytes int64) int64 { return 256<<20 + 4*memBytes }

// Resize changes the limits inside a sandbox: see runtime.Driver. It also sets the hostname, which
// spares the guest a capability that it would have to drop on each of its threads.
func (d *Driver) Resize(ctx context.Context, s runtime.Sandbox) error {
	switch {
	case d.patched:
		return d.call(ctx, s.ID, "Claim", map[string]any{"Limits": encodeLimits(s), "Hostname": s.Hostname}, &struct{}{})
	case s.Shm() != runtime.DefaultShmBytes:
		return fmt.Errorf("%s cannot resize /dev/shm: %w", d.binary, errors.ErrUnsupported)
	}
	return nil
}

// LimitEvents asks the sandbox's kernel: see runtime.Driver. One that another runsc
// started does not know the call.
func (d *Driver) LimitEvents(ctx context.Context, id string) (events runtime.LimitEvents, err error) {
	if d.patched {
		err = d.call(ctx, id, "LimitEvents", struct{}{}, &events)
	}
	return events, err
}

// AwaitDemand implements runtime.DemandReporter. A sandbox that another runsc started does not know the call.
func (d *Driver) AwaitDemand(ctx context.Context, id string, pinned bool) error {
	return d.call(ctx, id, "AwaitDemand", pinned, &struct{}{})
}

// call makes one call on the control socket of a sandbox. The runsc program would take
// much longer to start than the call takes.
func (d *Driver) call(ctx context.Context, id, method string, arg, result any, files ...*os.File) error {
	conn, err := (&net.Dialer{}).DialContext(ctx, "unix", filepath.Join(d.root, socketOf(id)))
	if err != nil {
		return fmt.Errorf("%s of sandbox %s: %w", method, id, err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })() // interrupts the exchange
	response := struct {
		Success bool
		Err     string
		Result  any
	}{Result: result}
	// Without a final newline, which the server would take for the next request.
	request, err := json.Marshal(map[string]any{"method": "containerManager." + method, "arg": arg})
	if err == nil {
		err = send(conn.(*net.UnixConn), request, files)
	}
	if err == nil {
		err = json.NewDecoder(io.LimitReader(conn, maxResponse)).Decode(&response)
	}
	switch {
	case err != nil:
		return fmt.Errorf("%s of sandbox %s: %w", method, id, cmp.Or(ctx.Err(), err))
	case !response.Success:
		return fmt.Errorf("%s of sandbox %s: %q", method, id, fault.ClipEnd(response.Err, 200))
	}
	return nil
}

// send attaches the files to the first byte of a request.
func send(conn *net.UnixConn, request []byte, files []*os.File) error {
	var rights []byte
	for _, f := range files {
		rights = append(rights, unix.UnixRights(int(f.Fd()))...)
	}
	n, _, err := conn.WriteMsgUnix(request, rights, nil)
	if err == nil && n < len(request) {
		_, err = conn.Write(request[n:])
	}
	return err
}
