// Package statelink implements both ends of a transfer of saved state between a master and a host; see
// hostpb.StateFrame. The receiver asks for each chunk, which bounds the memory of both ends.
package statelink

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/chunks"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

const (
	// Window is the number of chunks that a receiver may ask for at once.
	Window = 16

	keepAlive  = 10 * time.Second
	maxSilence = 2 * time.Minute
)

// Stream is either end of HostService.TransferState.
type Stream interface {
	Send(*hostpb.StateFrame) error
	Recv() (*hostpb.StateFrame, error)
}

// Link is one transfer. Its calls return when it fails, even if the stream blocks.
type Link struct {
	ctx      context.Context
	fail     context.CancelCauseFunc
	stream   Stream
	sending  sync.Mutex
	received chan *hostpb.StateFrame // all but chunks and empty frames
	window   chan struct{}
	wanted   sync.Map // position to chan []byte
}

// New starts a link. The context ends when the link fails, with the reason as its cause. The caller must
// call Close, and then end the stream.
func New(ctx context.Context, stream Stream) (*Link, context.Context) {
	l := &Link{stream: stream, received: make(chan *hostpb.StateFrame), window: make(chan struct{}, Window)}
	l.ctx, l.fail = context.WithCancelCause(ctx)
	go func() { l.fail(l.receive()) }()
	go func() {
		for {
			select {
			case <-time.After(keepAlive):
				l.send(&hostpb.StateFrame{})
			case <-l.ctx.Done():
				return
			}
		}
	}()
	return l, l.ctx
}

// Abort fails the link, unless it has failed already.
func (l *Link) Abort(cause error) { l.fail(cause) }

// Close ends a transfer with the result err. It returns the first failure, of which err may be a consequence.
func (l *Link) Close(err error) error {
	if l.fail(err); err == nil {
		return nil
	}
	return context.Cause(l.ctx)
}

func errProtocol(what string) error {
	return fault.New(fault.InvalidInput, "transfer of saved state: %s", what)
}

func (l *Link) receive() error {
	for {
		silence := time.AfterFunc(maxSilence, func() {
			l.fail(fault.New(fault.HostUnreachable, "transfer of saved state: the connection was silent for %s", maxSilence))
		})
		frame, err := l.stream.Recv()
		silence.Stop()
		switch {
		case errors.Is(err, io.EOF):
			return errProtocol("the other side ended it early")
		case err != nil:
			return err
		case frame.GetChunk() != nil:
			waiter, ok := l.wanted.LoadAndDelete(frame.GetChunk().GetPosition())
			if !ok {
				return errProtocol("a chunk was not requested")
			}
			waiter.(chan []byte) <- frame.GetChunk().GetData()
		case frame.GetMessage() != nil:
			select {
			case l.received <- frame:
			case <-l.ctx.Done():
				return nil
			}
		}
	}
}

// send returns when the stream no longer reads frame.
func (l *Link) send(frame *hostpb.StateFrame) {
	l.sending.Lock()
	defer l.sending.Unlock()
	if l.ctx.Err() == nil {
		_ = l.stream.Send(frame) // a failure ends the stream, and Recv returns its reason
	}
}

// Send sends a frame, which must not change afterwards. The next call that receives reports a failure.
func (l *Link) Send(frame *hostpb.StateFrame) {
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		l.send(frame)
	}()
	select {
	case <-sent:
	case <-l.ctx.Done():
	}
}

// Next returns the next frame.
func (l *Link) Next() (*hostpb.StateFrame, error) {
	select {
	case frame := <-l.received:
		return frame, nil
	case <-l.ctx.Done():
		return nil, context.Cause(l.ctx)
	}
}

// Fetch returns the packed chunk at a position. Calls for different positions may be concurrent.
func (l *Link) Fetch(position int) ([]byte, error) {
	l.window <- struct{}{}
	defer func() { <-l.window }()
	arrived := make(chan []byte, 1)
	l.wanted.Store(uint32(position), arrived)
	l.Send(&hostpb.StateFrame{Message: &hostpb.StateFrame_Want{Want: uint32(position)}})
	select {
	case data := <-arrived:
		return data, nil
	case <-l.ctx.Done():
		return nil, context.Cause(l.ctx)
	}
}

// Done tells the sender that the transfer has succeeded. A host reports its usage.
func (l *Link) Done(truth *hostpb.HostTruth) {
	l.Send(&hostpb.StateFrame{Message: &hostpb.StateFrame_Done{Done: &hostpb.StateDone{Truth: truth}}})
}

// ReadFunc lends the packed chunk at a position to use.
type ReadFunc func(position int, use func(packed []byte) error) error

// serve sends chunks until the receiver is done. After a failure, calls of read may outlast it.
func (l *Link) serve(index chunks.Index, readers int, read ReadFunc) (*hostpb.HostTruth, error) {
	wants := make(chan uint32, Window)
	defer close(wants)
	for range readers {
		go func() {
			for position := range wants {
				l.sendChunk(position, read)
			}
		}()
	}
	for {
		frame, err := l.Next()
		if err != nil || frame.GetDone() != nil {
			return frame.GetDone().GetTruth(), err
		}
		want, ok := frame.GetMessage().(*hostpb.StateFrame_Want)
		if !ok || int(want.Want) >= len(index) || index[want.Want].Hole() || len(wants) == Window {
			return nil, errProtocol("an invalid request for a chunk")
		}
		wants <- want.Want
	}
}

func (l *Link) sendChunk(position uint32, read ReadFunc) {
	err := read(int(position), func(packed []byte) error {
		l.send(&hostpb.StateFrame{Message: &hostpb.StateFrame_Chunk{Chunk: &hostpb.StateChunk{Position: position, Data: packed}}})
		return nil
	})
	if err != nil {
		l.fail(err)
	}
}
