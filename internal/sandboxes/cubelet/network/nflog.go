package network

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"syscall"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/platform/backoff"
)

// From linux/netfilter/nfnetlink_log.h.
const (
	nflogPacket, nflogConfig   = unix.NFNL_SUBSYS_ULOG << 8, unix.NFNL_SUBSYS_ULOG<<8 | 1
	nflogCommand, nflogMode    = 1, 2
	nflogBind, nflogCopyPacket = 1, 2
	nflogPayload, nflogPrefix  = 9, 10
)

const (
	logQueue     = 16 << 20 // bytes in the kernel, used only while packets are unread
	logSnapshot  = 384      // bytes of each packet; enough for the question of a DNS query
	logBatch     = 20_000   // packets per drain; more than the queue holds
	logInterval  = 2 * time.Millisecond
	bindAttempts = 8
)

// packetLog receives the packets that the rules log. A nil packetLog receives none.
type packetLog struct {
	group  uint16
	conn   *netlink.Conn
	raw    syscall.RawConn
	handle func(prefix string, packet []byte)
	stop   func()

	mu     sync.Mutex // held from the read of a packet until it is handled
	buffer []byte
}

// openPacketLog binds a free nflog group. It avoids the low numbers, which operators use.
func openPacketLog(handle func(prefix string, packet []byte)) (*packetLog, error) {
	conn, err := netlink.Dial(unix.NETLINK_NETFILTER, nil)
	if err != nil {
		return nil, fmt.Errorf("nflog: %w", err)
	}
	l := &packetLog{conn: conn, handle: handle, buffer: make([]byte, watchBuffer)}
	for range bindAttempts {
		l.group = 1<<15 + rand.N[uint16](1<<15)
		if err = l.bind(); err == nil {
			l.raw, err = conn.SyscallConn()
			break
		}
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("nflog: %w", err), conn.Close())
	}
	_ = conn.SetReadBuffer(logQueue) // a smaller queue only overflows sooner
	l.stop = background(l.follow)
	return l, nil
}

func (l *packetLog) bind() error {
	attributes, err := netlink.MarshalAttributes([]netlink.Attribute{
		{Type: nflogCommand, Data: []byte{nflogBind}},
		{Type: nflogMode, Data: append(binary.BigEndian.AppendUint32(nil, logSnapshot), nflogCopyPacket, 0)},
	})
	if err != nil {
		return err
	}
	_, err = l.conn.Execute(netlink.Message{
		Header: netlink.Header{Type: nflogConfig, Flags: netlink.Request | netlink.Acknowledge},
		Data:   append(binary.BigEndian.AppendUint16([]byte{unix.AF_UNSPEC, unix.NFNETLINK_V0}, l.group), attributes...),
	})
	return err
}

func (l *packetLog) follow(ctx context.Context) {
	defer context.AfterFunc(ctx, func() { _ = l.conn.SetReadDeadline(time.Unix(1, 0)) })() // it is still open
	for backoff.Sleep(ctx, logInterval) == nil {
		if l.raw.Read(func(uintptr) bool { return l.drain() > 0 }) != nil {
			l.drain() // clears the error of an overflow
		}
	}
}

// drain handles the packets that were logged before the call, and returns the number of reads.
func (l *packetLog) drain() (reads int) {
	if l == nil {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	_ = l.raw.Control(func(fd uintptr) { // a closed socket has nothing to read
		for ; reads < logBatch; reads++ {
			if n, err := unix.Read(int(fd), l.buffer); err == nil {
				l.dispatch(l.buffer[:n])
			} else if !errors.Is(err, unix.ENOBUFS) && !errors.Is(err, unix.EINTR) {
				return
			}
		}
	})
	return reads
}

func (l *packetLog) dispatch(datagram []byte) {
	const header = 4                                     // struct nfgenmsg
	messages, _ := syscall.ParseNetlinkMessage(datagram) // the kernel's are well-formed
	for _, m := range messages {
		if m.Header.Type != nflogPacket || len(m.Data) < header {
			continue
		}
		var prefix, packet []byte
		attributes, _ := netlink.UnmarshalAttributes(m.Data[header:])
		for _, a := range attributes {
			switch a.Type {
			case nflogPrefix:
				prefix = a.Data
			case nflogPayload:
				packet = a.Data
			}
		}
		l.handle(unix.ByteSliceToString(prefix), packet)
	}
}

func (l *packetLog) close() {
	if l != nil {
		l.stop()
		l.drain()
		_ = l.conn.Close() // it may be closed already
	}
}
