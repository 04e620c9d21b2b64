package statelink

import (
	"encoding/binary"
	"iter"
	"slices"

	"github.com/paddock-dev/paddock/internal/platform/chunks"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

const (
	refsPerFrame = 4096
	maxFiles     = 256
)

// State is saved state without the data of its chunks.
type State struct {
	*hostpb.SavedState
	Index chunks.Index
	// Order has first positions of chunks, as the sender reads them fastest. It may be incomplete.
	Order []int32
	// Packs are those that the receiver may read from the store itself.
	Packs []*hostpb.StatePack
}

// Wants returns the positions of each chunk, in the order in which to ask for them.
func (s State) Wants() [][]int32 {
	rank, wants := make([]int32, len(s.Index)), s.Index.Distinct()
	for i, position := range s.Order {
		rank[position] = int32(i)
	}
	slices.SortStableFunc(wants, func(a, b []int32) int { return int(rank[a[0]] - rank[b[0]]) })
	return wants
}

// addOrder adds the content of a frame, which comes after the index.
func (s *State) addOrder(encoded []byte) error {
	for b := range slices.Chunk(encoded, 4) {
		if len(b) < 4 || int(binary.BigEndian.Uint32(b)) >= len(s.Index) || len(s.Order) == len(s.Index) {
			return errProtocol("the order does not match the index")
		}
		s.Order = append(s.Order, int32(binary.BigEndian.Uint32(b)))
	}
	return nil
}

// Needs returns what a host must have to restore s.
func (s State) Needs() host.Needs {
	areas := slices.ContainsFunc(s.GetFiles(), func(f *hostpb.StateFile) bool { return len(f.GetArea()) > 0 })
	return host.Needs{
		Arch: s.GetArch(), Runtime: s.GetRuntime(), CPUFeatures: s.GetCpuFeatures(), Guest: s.GetWithGuest(), Areas: areas, GPU: s.GetGpu(),
	}
}

// CheckPack returns an error unless p names chunks of s, and no more than a pack holds.
func (s State) CheckPack(p *hostpb.StatePack) error {
	positions := p.GetPositions()
	if slices.ContainsFunc(positions, func(at uint32) bool { return !hasData(s.Index, at) }) || !s.Index.FitsPack(positions) {
		return errProtocol("a pack does not match the index")
	}
	return nil
}

// addPack adds the content of a frame, which comes after the index.
func (s *State) addPack(p *hostpb.StatePack) error {
	if n := len(p.GetPositions()); len(p.GetOffsets()) != n || len(p.GetSizes()) != n || len(s.Packs) == len(s.Index) {
		return errProtocol("a pack is incomplete")
	}
	s.Packs = append(s.Packs, p)
	return s.CheckPack(p)
}

// EachFile yields the files with their parts of the index.
func (s State) EachFile() iter.Seq2[*hostpb.StateFile, chunks.Index] {
	return func(yield func(*hostpb.StateFile, chunks.Index) bool) {
		rest := s.Index
		for _, f := range s.GetFiles() {
			if !yield(f, rest[:f.GetChunks()]) {
				return
			}
			rest = rest[f.GetChunks():]
		}
	}
}

func (s State) check() error {
	refs := 0
	for _, f := range s.GetFiles() {
		if refs += int(f.GetChunks()); f.GetVolumeId() != "" && sandbox.CheckVolumeID(f.GetVolumeId()) != nil {
			return errProtocol("an invalid volume ID")
		}
	}
	if refs != len(s.Index) || len(s.GetFiles()) > maxFiles {
		return errProtocol("the files do not match the index")
	}
	return (&host.Restore{Arch: s.GetArch(), Runtimes: []string{s.GetRuntime()}, CPUFeatures: s.GetCpuFeatures(), GPU: s.GetGpu()}).Check()
}

// Offer sends s and then what the receiver asks for, until that is done.
func (l *Link) Offer(s State, from Sender) (*hostpb.StateDone, error) {
	for part := range slices.Chunk(s.Index, refsPerFrame) {
		l.Send(&hostpb.StateFrame{Message: &hostpb.StateFrame_Index{Index: part.Encode(nil)}})
	}
	for part := range slices.Chunk(s.Order, refsPerFrame) {
		encoded, _ := binary.Append(nil, binary.BigEndian, part) // cannot fail for numbers
		l.Send(&hostpb.StateFrame{Message: &hostpb.StateFrame_Order{Order: encoded}})
	}
	for _, p := range s.Packs {
		l.Send(&hostpb.StateFrame{Message: &hostpb.StateFrame_Pack{Pack: p}})
	}
	l.Send(&hostpb.StateFrame{Message: &hostpb.StateFrame_State{State: s.SavedState}})
	return l.serve(s.Index, from)
}

// Accept returns the state that the other side offers.
func (l *Link) Accept() (s State, _ error) {
	for {
		frame, err := l.Next()
		if err != nil {
			return s, err
		}
		if s.SavedState = frame.GetState(); s.SavedState != nil {
			return s, s.check()
		}
		if order := frame.GetOrder(); len(order) > 0 {
			if err := s.addOrder(order); err != nil {
				return s, err
			}
			continue
		}
		if p := frame.GetPack(); p != nil {
			if err := s.addPack(p); err != nil {
				return s, err
			}
			continue
		}
		var ok bool
		if s.Index, ok = s.Index.AppendEncoded(frame.GetIndex()); !ok || len(frame.GetIndex()) == 0 {
			return s, errProtocol("the index is invalid or has too many chunks")
		}
	}
}
