// Package recordingdir reads and extends one task's part of a recording, for the egress proxy.
//
// The directory belongs to a tenant. The package opens only regular files directly in it, never follows
// a link, and checks each body against its digest before it returns it.
package recordingdir

import (
	"errors"
	"io/fs"
	"os"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/sandboxes/recording"
)

// The errors of a Dir, besides recording.ErrDamaged and those of the file system.
var (
	ErrNoIndex  = errors.New("the task has no index")
	ErrTooLarge = errors.New("the response or the index exceeds a limit of recordings")
)

// Options says how a Dir is used.
type Options struct {
	Task     string // a valid name, which has no slash
	Writable bool
	// Content is equal only for directories with the same files that never change. It is empty for others.
	Content string
	// Recorder identifies the sandbox that adds entries.
	Recorder string
	// Positions continues the replay of an earlier Dir: see TakePositions.
	Positions map[string]int
}

// Dir is safe for concurrent use.
type Dir struct {
	Options
	dir     *os.File
	checks  *checks
	hashing chan struct{} // bounds the processor time that one sandbox's checks take from the others

	load    sync.Once
	loadErr error

	mu    sync.Mutex
	index *os.File
	byKey map[digest]*answers
	byURL map[digest][]*answers
	end   int64
	count int

	movedMu sync.Mutex     // not mu, behind which one sandbox's lookups could delay the reports of all
	moved   map[string]int // the positions that have changed since TakePositions
}

// New takes over dir. It reads nothing before the first call.
func New(dir *os.File, o Options) *Dir {
	d := &Dir{Options: o, dir: dir, checks: &sharedChecks, hashing: make(chan struct{}, 2), byKey: map[digest]*answers{}, byURL: map[digest][]*answers{}}
	if o.Content == "" {
		d.checks = &checks{}
	}
	return d
}

// Close releases the directory. Bodies and drafts that are open stay so.
func (d *Dir) Close() {
	_ = d.dir.Close() // It was only read.
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.index != nil {
		_ = d.index.Close() // Each write has reported its own error.
	}
}

// at calls do with the directory's descriptor, unless it is closed.
func (d *Dir) at(do func(dir int) error) error {
	raw, err := d.dir.SyscallConn()
	if err != nil {
		return err
	}
	var result error
	err = raw.Control(func(fd uintptr) { result = do(int(fd)) })
	return errors.Join(err, result)
}

// open opens a regular file. It does not wait for the other end of a FIFO, and the mount allows no devices.
func (d *Dir) open(name string, flags int) (f *os.File, size int64, _ error) {
	err := d.at(func(dir int) error {
		fd, err := unix.Openat(dir, name, flags|unix.O_NOFOLLOW|unix.O_NONBLOCK|unix.O_NOCTTY|unix.O_CLOEXEC, 0o644)
		if err != nil {
			return err
		}
		var st unix.Stat_t
		if unix.Fstat(fd, &st) != nil || st.Mode&unix.S_IFMT != unix.S_IFREG {
			return errors.Join(recording.ErrDamaged, unix.Close(fd))
		}
		f, size = os.NewFile(uintptr(fd), name), st.Size
		return nil
	})
	if errors.Is(err, unix.ELOOP) {
		err = recording.ErrDamaged
	}
	return f, size, err
}

// ready reads the index at its first call.
func (d *Dir) ready() error {
	d.load.Do(func() { d.loadErr = d.readIndex() })
	return d.loadErr
}

func (d *Dir) readIndex() error {
	flags := unix.O_RDONLY
	if d.Writable {
		flags = unix.O_RDWR | unix.O_CREAT
	}
	d.mu.Lock()
	index, _, err := d.open(d.Task+recording.IndexSuffix, flags)
	d.index = index
	d.mu.Unlock()
	if errors.Is(err, fs.ErrNotExist) {
		return ErrNoIndex
	} else if err != nil {
		return err
	}
	// Other calls wait in ready, so this needs no lock, and Close can interrupt it.
	if _, err = recording.Scan(index, func(e recording.Entry, _ int64, length int) { d.noteLocked(e, length) }); err != nil || !d.Writable {
		return err
	}
	return index.Truncate(d.end) // removes an interrupted write
}

// Add appends an entry whose body, if it has one, is stored. It stores no query.
func (d *Dir) Add(e recording.Entry) error {
	if err := d.ready(); err != nil {
		return err
	}
	e = e.WithURLs(recording.Digests(nil).Conceal)
	e.Key = e.Concealed()
	e.Recorder = digestOf(d.Recorder).String()[:12]
	line, ok := e.Line()
	d.mu.Lock()
	defer d.mu.Unlock()
	if e.Status == 0 && d.byKey[digestOfKey(e.Key)] != nil { // One note of a refused request is enough.
		return nil
	}
	if !ok || d.count == recording.MaxEntries || d.end+int64(len(line)) > recording.MaxIndexBytes {
		return ErrTooLarge
	}
	if _, err := d.index.WriteAt(line, d.end); err != nil {
		return errors.Join(err, d.index.Truncate(d.end))
	}
	d.noteLocked(e, len(line))
	return nil
}
