package recordingdir

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"net/http"
	"strings"

	"github.com/paddock-dev/paddock/internal/sandboxes/recording"
)

// The errors of Next for a request that the index cannot answer. All but the first say how its URL was asked for instead.
var (
	ErrNoEntry       = errors.New("the index has no such entry")
	ErrOtherAccept   = errors.New("the recorded requests had another Accept header")
	ErrOtherProtocol = errors.New("the recorded requests had another Git-Protocol header")
	ErrOtherFetch    = errors.New("the recorded fetches asked for other objects")
	ErrOnlyParts     = errors.New("the recorded requests did not get the whole body")
)

// maxCandidates bounds the other requests for a URL whose answers Next considers.
const maxCandidates = 256

type digest [16]byte

func (d digest) String() string { return hex.EncodeToString(d[:]) }

func digestOf(parts ...string) digest {
	sum := sha256.Sum256([]byte(strings.Join(parts, "\n")))
	return digest(sum[:16])
}

func digestOfKey(k recording.Key) digest {
	return digestOf(k.Method, k.URL, k.Accept, k.Part, k.Protocol, k.Fetch)
}

// answers are the entries of one key. They stay on disk, so a large index needs little memory.
type answers struct {
	key, recorder digest
	lines         []span
	next          int // the one to replay next
}

// span is the place of a line in the index.
type span struct{ offset, length int32 }

// noteLocked accounts for the next line of the index.
func (d *Dir) noteLocked(e recording.Entry, length int) {
	k := e.Concealed()
	key, url, recorder := digestOfKey(k), digestOf(k.URL), digestOf(e.Recorder)
	a := d.byKey[key]
	if a == nil {
		a = &answers{key: key, next: max(0, d.Positions[key.String()])}
		d.byKey[key] = a
		if e.Whole() || len(d.byURL[url]) < maxCandidates/2 { // Many ranges must not crowd out the whole body.
			d.byURL[url] = append(d.byURL[url], a)
		}
	}
	if a.recorder != recorder {
		a.recorder, a.lines = recorder, nil
	}
	a.lines = append(a.lines, span{int32(d.end), int32(length)})
	d.end += int64(length)
	d.count++
}

// Answer is an entry that a replay has chosen.
type Answer struct {
	recording.Entry
	// Exact says that it was recorded for the very same request. Otherwise it is a whole answer, of which the request may want a part.
	Exact bool
	// Last says that every further such request gets it again.
	Last bool
}

// Next returns the answer to a request. Several answers to the same request come in their order, and the last one repeats.
func (d *Dir) Next(k recording.Key) (Answer, error) {
	if err := d.ready(); err != nil {
		return Answer{}, err
	}
	k = k.Concealed()
	d.mu.Lock()
	defer d.mu.Unlock()
	a, exact := d.byKey[digestOfKey(k)]
	if !exact {
		var err error
		if a, err = d.closestLocked(k); err != nil {
			return Answer{}, err
		}
	}
	e, err := d.peekLocked(a)
	last := a.next >= len(a.lines)-1
	if !last && (exact || k.Method == http.MethodGet && k.Part == "") {
		a.next++
		d.noteMove(a)
	}
	return Answer{e, exact, last}, err
}

// closestLocked returns the answers to another request for the same URL, if the server would have given them to k too.
func (d *Dir) closestLocked(k recording.Key) (best *answers, _ error) {
	isDownload := func(method string) bool { return method == http.MethodGet || method == http.MethodHead }
	candidates, why, bestFit := d.byURL[digestOf(k.URL)], ErrNoEntry, 0.0
	for _, a := range candidates[:min(len(candidates), maxCandidates)] {
		e, err := d.peekLocked(a)
		fit := e.Suits(k.Accept)
		switch {
		case err != nil:
			return nil, err
		case e.Status == 0 || isDownload(k.Method) != isDownload(e.Method) || (k.Fetch == "") != (e.Fetch == ""):
		case e.Protocol != k.Protocol && e.Recorder != "": // An entry of 0.6.0 does not say which header its request had.
			why = ErrOtherProtocol
		case e.Fetch != "":
			why = ErrOtherFetch
		case fit <= 0:
			why = ErrOtherAccept
		case !e.Whole() && (k.Method != http.MethodHead || e.Method != k.Method || e.Part != k.Part):
			why = ErrOnlyParts
		case fit > bestFit || fit == bestFit && e.Part == "" && e.Whole():
			best, bestFit = a, fit
		}
	}
	if best == nil {
		return nil, why
	}
	return best, nil
}

func (d *Dir) peekLocked(a *answers) (recording.Entry, error) {
	at := a.lines[min(a.next, len(a.lines)-1)]
	line := make([]byte, at.length)
	if _, err := io.ReadFull(io.NewSectionReader(d.index, int64(at.offset), int64(at.length)), line); err != nil {
		return recording.Entry{}, err
	}
	return recording.ParseLine(line)
}

func (d *Dir) noteMove(a *answers) {
	d.movedMu.Lock()
	defer d.movedMu.Unlock()
	if d.moved == nil {
		d.moved = map[string]int{}
	}
	d.moved[a.key.String()] = a.next
}

// TakePositions returns how far Next has come with the requests that have several answers, if that has changed since the last call.
func (d *Dir) TakePositions() (moved map[string]int) {
	d.movedMu.Lock()
	defer d.movedMu.Unlock()
	moved, d.moved = d.moved, nil
	return moved
}
