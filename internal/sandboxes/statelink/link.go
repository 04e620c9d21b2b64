// Package statelink implements both ends of a transfer of saved state between a master and a host; see
// hostpb.StateFrame. The receiver asks for each chunk, which bounds the memory of both ends.
package statelink

import (
	"context"
	"errors"
	"io"
	"sync"
	"sync/atomic"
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
	asked    sync.Map // number to chan *hostpb.StatePack
	failure  atomic.Pointer[hostpb.StoreFailure]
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
		case frame.GetAnswer() != nil:
			waiter, ok := l.asked.LoadAndDelete(frame.GetAnswer().GetNumber())
			if !ok {
				return errProtocol("an answer was not requested")
			}
			waiter.(chan *hostpb.StatePack) <- frame.GetAnswer()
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

// Ask returns the sender's answer about a pack. Up to Window calls for different packs may be concurrent.
func (l *Link) Ask(ctx context.Context, about *hostpb.StatePack) (*hostpb.StatePack, error) {
	arrived := make(chan *hostpb.StatePack, 1)
	l.asked.Store(about.GetNumber(), arrived)
	l.Send(&hostpb.StateFrame{Message: &hostpb.StateFrame_Ask{Ask: about}})
	select {
	case answer := <-arrived:
		return answer, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	case <-l.ctx.Done():
		return nil, context.Cause(l.ctx)
	}
}

// NoteFailure makes Done report that a request to the store has failed.
func (l *Link) NoteFailure(f *hostpb.StoreFailure) { l.failure.Store(f) }

// Done tells the sender that the transfer has succeeded. A host reports its usage.
func (l *Link) Done(truth *hostpb.HostTruth) {
	l.Send(&hostpb.StateFrame{Message: &hostpb.StateFrame_Done{Done: &hostpb.StateDone{Truth: truth, Failure: l.failure.Load()}}})
}

// Sender has what a receiver can ask for. After a failure, its calls may outlast the transfer.
type Sender struct {
	// Read lends the packed chunk at a position to use.
	Read    func(position int, use func(packed []byte) error) error
	Readers int // concurrent calls of Read
	// Answer, if set, takes a step of a direct transfer.
	Answer func(ask *hostpb.StatePack) (*hostpb.StatePack, error)
}

// serve sends chunks and answers until the receiver is done.
func (l *Link) serve(index chunks.Index, from Sender) (*hostpb.StateDone, error) {
	wants, asks := make(chan uint32, Window), make(chan struct{}, Window)
	defer close(wants)
	for range from.Readers {
		go func() {
			for position := range wants {
				l.sendChunk(position, from)
			}
		}()
	}
	for {
		frame, err := l.Next()
		if err != nil || frame.GetDone() != nil {
			return frame.GetDone(), err
		}
		if ask := frame.GetAsk(); ask != nil && from.Answer != nil && len(asks) < Window {
			asks <- struct{}{}
			go func() {
				answer, err := from.Answer(ask)
				if <-asks; err != nil {
					l.fail(err)
					return
				}
				answer.Number = ask.GetNumber()
				l.send(&hostpb.StateFrame{Message: &hostpb.StateFrame_Answer{Answer: answer}})
			}()
			continue
		}
		want, ok := frame.GetMessage().(*hostpb.StateFrame_Want)
		if !ok || !hasData(index, want.Want) || len(wants) == Window {
			return nil, errProtocol("an invalid request for a chunk")
		}
		wants <- want.Want
	}
}

func hasData(index chunks.Index, position uint32) bool {
	return int(position) < len(index) && !index[position].Hole()
}

func (l *Link) sendChunk(position uint32, from Sender) {
	err := from.Read(int(position), func(packed []byte) error {
		l.send(&hostpb.StateFrame{Message: &hostpb.StateFrame_Chunk{Chunk: &hostpb.StateChunk{Position: position, Data: packed}}})
		return nil
	})
	if err != nil {
		l.fail(err)
	}
}
