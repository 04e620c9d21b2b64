package sshserver

import (
	"encoding/binary"
	"errors"
	"io"
	"math"
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/crypto/ssh"
	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/sandboxes/guest/pty"
)

// maxUnread exceeds the output that a terminal can hold when its shell exits.
const maxUnread = 256 << 10

// terminal is a session's pseudoterminal.
type terminal struct {
	kind      string // the value of TERM
	ptmx, tty *os.File
}

// openTerminal opens the terminal that a pty-req describes.
func openTerminal(payload []byte) (*terminal, error) {
	var r struct {
		Kind                      string
		Cols, Rows, Width, Height uint32
		Modes                     []byte
	}
	if err := ssh.Unmarshal(payload, &r); err != nil {
		return nil, err
	}
	ptmx, tty, err := pty.Open(dimension(r.Rows), dimension(r.Cols))
	if err != nil {
		return nil, err
	}
	if settings, err := unix.IoctlGetTermios(tty, unix.TCGETS); err == nil {
		applyModes(settings, r.Modes)
		_ = unix.IoctlSetTermios(tty, unix.TCSETS, settings) // the defaults are usable
	}
	name, _ := os.Readlink("/proc/self/fd/" + strconv.Itoa(tty)) // only SSH_TTY needs it
	return &terminal{kind: r.Kind, ptmx: ptmx, tty: os.NewFile(uintptr(tty), name)}, nil
}

func dimension(n uint32) uint16 { return uint16(min(n, math.MaxUint16)) }

// applyModes applies the client's editing keys and common flags (RFC 4254, section 8).
func applyModes(t *unix.Termios, modes []byte) {
	const size, firstUndefined, disabledKey = 5, 160, 255
	keys := map[byte]int{ssh.VINTR: unix.VINTR, ssh.VQUIT: unix.VQUIT, ssh.VERASE: unix.VERASE, ssh.VKILL: unix.VKILL, ssh.VEOF: unix.VEOF, ssh.VSUSP: unix.VSUSP}
	flags := map[byte]struct {
		field *uint32
		bit   uint32
	}{
		ssh.ICRNL: {&t.Iflag, unix.ICRNL}, ssh.IXON: {&t.Iflag, unix.IXON}, ssh.IUTF8: {&t.Iflag, unix.IUTF8},
		ssh.ISIG: {&t.Lflag, unix.ISIG}, ssh.ICANON: {&t.Lflag, unix.ICANON}, ssh.ECHO: {&t.Lflag, unix.ECHO},
		ssh.OPOST: {&t.Oflag, unix.OPOST}, ssh.ONLCR: {&t.Oflag, unix.ONLCR},
	}
	for ; len(modes) >= size && modes[0] != 0 && modes[0] < firstUndefined; modes = modes[size:] {
		value := binary.BigEndian.Uint32(modes[1:])
		if key, ok := keys[modes[0]]; ok {
			t.Cc[key] = byte(value % disabledKey) // Linux disables a key with 0
		} else if flag, ok := flags[modes[0]]; ok {
			*flag.field = *flag.field&^flag.bit | flag.bit*min(value, 1)
		}
	}
}

// resize applies a window-change request.
func (t *terminal) resize(payload []byte) error {
	var r struct{ Cols, Rows, Width, Height uint32 }
	if err := ssh.Unmarshal(payload, &r); err != nil {
		return err
	}
	return pty.Resize(t.ptmx, dimension(r.Rows), dimension(r.Cols))
}

// start starts cmd on the terminal. relay returns when it has exited and its output is sent, even if
// background jobs still have the terminal open.
func (t *terminal) start(cmd *exec.Cmd, channel io.ReadWriter) (relay func(), err error) {
	defer t.tty.Close()
	cmd.Stdin, cmd.Stdout, cmd.Stderr = t.tty, t.tty, t.tty
	cmd.SysProcAttr.Setctty, cmd.SysProcAttr.Pdeathsig = true, syscall.SIGHUP
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	return func() {
		go func() { _, _ = io.Copy(t.ptmx, channel) }() // a terminal has no end of input
		sent := make(chan struct{})
		go func() {
			defer close(sent)
			if _, err := io.Copy(channel, t.ptmx); errors.Is(err, os.ErrDeadlineExceeded) {
				_, _ = channel.Write(t.unread()) // the client may be gone
			}
		}()
		_ = cmd.Wait()                              // the status is in cmd.ProcessState
		_ = t.ptmx.SetReadDeadline(time.Unix(1, 0)) // interrupts the copy
		<-sent
	}, nil
}

// unread returns the output that is available without waiting.
func (t *terminal) unread() []byte {
	raw, err := t.ptmx.SyscallConn()
	if err != nil {
		return nil
	}
	buffer, filled := make([]byte, maxUnread), 0
	_ = raw.Control(func(fd uintptr) { // a closed terminal has no output
		for filled < len(buffer) {
			n, err := syscall.Read(int(fd), buffer[filled:])
			if n <= 0 && !errors.Is(err, syscall.EINTR) {
				return
			}
			filled += max(n, 0)
		}
	})
	return buffer[:filled]
}

func (t *terminal) close() { _, _ = t.ptmx.Close(), t.tty.Close() } // closing twice is harmless
