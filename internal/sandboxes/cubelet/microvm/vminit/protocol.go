package vminit

import (
	"bufio"
	"encoding/json"
	"errors"
	"io"
	"net"
	"slices"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// Saved memory includes the init that booted it, so later releases must keep speaking this protocol.

// Paths in the initramfs.
const (
	InitPath    = "/init"
	GuestPath   = "/guest"     // if present, it replaces the first program
	ModulesDir  = "/modules"   // loaded in the order of their names
	OnDemandDir = "/on-demand" // NAME.ko.gz, with modules.dep and modules.alias
)

// Names of the virtio serial ports.
const (
	ControlPort = "control" // carries Request and Reply
	OutputPort  = "output"  // carries the first program's output
)

// FirstVolumeSlot is the PCI slot of the first volume. The others follow it.
const FirstVolumeSlot = 8

// ExitNotice is the last line on the console of a machine that did not crash.
const ExitNotice = "paddock-vminit: the sandbox's first program has ended"

// Op is the kind of a request.
type Op string

const (
	// OpExec runs Args. Without them, it only reports Usage. It is all that releases up to 0.2.0 know.
	OpExec Op = ""
	// OpRoot mounts the root for Spec. Requests with the output of layer.Send as their payloads follow, and
	// then one without a payload.
	OpRoot Op = "root"
	// OpStart runs the first program.
	OpStart Op = "start"
	// OpIdentify applies Identity.
	OpIdentify Op = "identify"
	// OpFreeze stops all programs, and leaves the volumes clean and unchanging.
	OpFreeze Op = "freeze"
	// OpThaw undoes OpFreeze.
	OpThaw Op = "thaw"
	// OpDiff returns the layer as payloads. The next request cancels it.
	OpDiff Op = "diff"
	// OpSync makes the layer's changes durable.
	OpSync Op = "sync"
	// OpSalvage mounts the layer that a crashed machine with Spec has left, for OpDiff. It needs SalvageArg.
	OpSalvage Op = "salvage"
)

// SalvageArg, as init's argument, boots a machine without mounting its disks.
const SalvageArg = "salvage"

// Spec is what all sandboxes from one booted template have in common.
type Spec struct {
	Args, Env    []string
	Capabilities uint64 // bit n is capability n
	NoNewPrivs   bool
	ReadOnlyRoot bool
	OpenFiles    uint64 // per-process limit
	PIDs         int64  // processes and threads; 0: unlimited
	MemBytes     int64
	IdlePort     int             // see runtime.Sandbox
	Tmpfs        []sandbox.Tmpfs `json:",omitempty"`
}

// Identity is what distinguishes a sandbox from the others that start from the same memory.
type Identity struct {
	Entropy  []byte
	Hostname string
	ShmBytes int64
	Network  *Network // nil: unchanged
	Files    []runtime.File
	Volumes  []Volume // to mount
	// Hold lets only the first program of a frozen sandbox continue, until OpThaw.
	Hold bool
}

// Volume shows the directory Dir of a volume's file system at Target.
type Volume struct {
	Dir, Target string
	ReadOnly    bool
}

// Network is the configuration that the machine takes over from the sandbox's
// network namespace.
type Network struct {
	IP, Gateway     net.IP
	MAC, GatewayMAC net.HardwareAddr
	MTU             int // 0: the default
}

// Request is a message from the host.
type Request struct {
	ID       string
	Op       Op        `json:",omitempty"`
	Now      int64     `json:",omitempty"` // the host's time, in Unix nanoseconds
	Payload  int       `json:",omitempty"` // bytes that follow the message
	Args     []string  `json:",omitempty"`
	Spec     *Spec     `json:",omitempty"`
	Identity *Identity `json:",omitempty"`
}

// Reply carries a part of the output or, if Done is set, the result.
type Reply struct {
	ID             string
	Payload        int    `json:",omitempty"`
	Stdout, Stderr []byte `json:",omitempty"`
	Done           bool   `json:",omitempty"`
	Status         int    `json:",omitempty"` // 128+n after signal n
	Error          string `json:",omitempty"`
	runtime.Usage
}

// maxMessage bounds one line in bytes: the host must not trust the machine.
const maxMessage = 128 << 10

// Send writes one message as a line of JSON, and then its payload. A serial port has no connections,
// so the leading newline ends whatever an interrupted sender left in it.
func Send(w io.Writer, message any, payload ...byte) error {
	b, err := json.Marshal(message)
	if err == nil {
		_, err = w.Write(slices.Concat([]byte("\n"), b, []byte("\n"), payload))
	}
	return err
}

// NewReader returns a reader for Receive.
func NewReader(r io.Reader) *bufio.Reader { return bufio.NewReaderSize(r, maxMessage) }

// Receive returns the next message, and leaves r at its payload. It skips torn and overlong lines. The
// end of r is io.ErrUnexpectedEOF.
func Receive[T any](r *bufio.Reader) (T, error) {
	for {
		var message T
		switch line, err := r.ReadSlice('\n'); {
		case errors.Is(err, bufio.ErrBufferFull):
		case errors.Is(err, io.EOF):
			return message, io.ErrUnexpectedEOF
		case err != nil:
			return message, err
		case line[0] == '{' && json.Unmarshal(line, &message) == nil:
			return message, nil
		}
	}
}

// Sink is a writer that passes on each non-empty write.
type Sink func([]byte) error

func (s Sink) Write(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	return len(b), s(b)
}
