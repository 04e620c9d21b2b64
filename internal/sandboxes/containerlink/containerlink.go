// Package containerlink is the protocol with which `paddock docker` has a sandbox's guest run a container.
//
// The guest holds all of the container's state, so any number of clients see the same one. Clients reach the
// guest's port through the master, with the sandbox's access token. Each call has the same effect when it is
// repeated, so a client whose connection breaks sends it again. Calls are POST requests with JSON bodies,
// except those of PathStat and PathArchive.
package containerlink

import (
	"io/fs"
	"time"
)

const (
	// Port is the TCP port of the guest.
	Port = 49983
	// Label marks the sandbox of a container.
	Label = "paddock.docker"
	// HeaderToken has the sandbox's access token.
	HeaderToken = "X-Access-Token"
	// HeaderCode has the fault code of an error. A guest that lacks these routes responds with 404 and no code.
	HeaderCode = "X-Paddock-Code"
)

// The routes. Each comment names the request and the response.
const (
	PathCreate  = "/container/create"  // Spec; Record
	PathInspect = "/container/inspect" // none; Record
	PathWatch   = "/container/watch"   // Watch; State
	PathStart   = "/container/start"   // Start; State
	PathSignal  = "/container/signal"  // Signal; State
	PathPause   = "/container/pause"   // Pause; State
	PathResize  = "/container/resize"  // Size; State
	PathOpen    = "/container/open"    // Open; Opened
	PathRead    = "/container/read"    // Read; Output
	PathWrite   = "/container/write"   // Write; none
	PathClose   = "/container/close"   // Read; State
	PathStat    = "/container/stat"    // GET with ?path=; Stat
	// PathArchive is a tar archive of ?path= for GET. PUT extracts one into that directory. There, ?user= gives the
	// files to a user, and ?keep_kinds=true forbids replacing a directory with a file or the reverse.
	PathArchive = "/container/archive"
)

// LogSize bounds the memory that a container's log takes in the guest.
const LogSize = 8 << 20

// Spec describes a container's main process.
type Spec struct {
	Command []string `json:"command" max:"32768"`
	// Env applies to every process, on top of the sandbox's variables. An entry without "=" removes a variable.
	Env       []string `json:"env,omitempty" max:"10000"`
	User      string   `json:"user,omitempty"`
	Dir       string   `json:"dir"` // created if it is missing
	Terminal  bool     `json:"terminal,omitempty"`
	OpenInput bool     `json:"open_input,omitempty"`
	Size      Size     `json:"size,omitzero"`
	// OpenFiles, if not zero, is the soft and the hard limit of each process. The sandbox must have that hard limit.
	OpenFiles [2]uint64 `json:"open_files,omitzero"`
	// Details is kept for clients. The guest does not read it.
	Details []byte `json:"details,omitempty"`
}

// Size is the size of a terminal.
type Size struct {
	Rows    uint32 `json:"rows"`
	Columns uint32 `json:"columns"`
}

// Record is all that the guest knows about its container.
type Record struct {
	Spec     Spec   `json:"spec"`
	Hostname string `json:"hostname"`
	State    State  `json:"state"`
}

// State is the part of a container that changes.
type State struct {
	Version int64 `json:"version"` // increases with each change
	Running bool  `json:"running,omitempty"`
	Paused  bool  `json:"paused,omitempty"`
	PID     int   `json:"pid,omitempty"`
	// Exits counts the runs that have ended, including those that failed to start. A run's output is complete by then.
	Exits int `json:"exits,omitempty"`
	// ExitCode is that of the last run that ended, or 128 plus the number of the signal that ended it.
	ExitCode   int       `json:"exit_code,omitempty"`
	Failure    string    `json:"failure,omitempty"` // why the last start failed
	StartedAt  time.Time `json:"started_at,omitzero"`
	FinishedAt time.Time `json:"finished_at,omitzero"`
	Readers    int       `json:"readers,omitempty"` // open readers of the log
	// Ports is the value from the last Start.
	Ports []byte `json:"ports,omitempty"`
}

// The exit codes of a process that could not start.
const (
	ExitDenied   = 126 // its program is not executable
	ExitNotFound = 127 // its program does not exist
	ExitFailed   = 128 // for any other reason
)

// Watch waits until the state's version differs from Version.
type Watch struct {
	Version int64 `json:"version"`
}

// Start starts the main process, unless it runs or State.Exits differs from Exits.
type Start struct {
	Exits int    `json:"exits"`
	Ports []byte `json:"ports,omitempty"` // kept for clients
	// Failure, if not empty, is why the client could not prepare the run. It is recorded as a start that failed.
	Failure string `json:"failure,omitempty"`
}

// Signal sends a signal to the main process if it runs, and ends a pause.
type Signal struct {
	ID     string `json:"id"` // a repeated call has the same one
	Number int    `json:"number"`
}

// Pause stops or continues all processes of a running container.
type Pause struct {
	Paused bool `json:"paused"`
}

// Open adds a reader of the log. The log keeps what a reader has not read, and blocks the container's output
// when it is full. A reader that makes no call for two minutes is closed.
type Open struct {
	Reader  string `json:"reader"`            // an ID that the client chooses
	History bool   `json:"history,omitempty"` // begin with the oldest entry, instead of the next
}

// Opened describes the moment at which a reader was added. Positions count the log's entries.
type Opened struct {
	Position int64 `json:"position"`
	End      int64 `json:"end"`
	State    State `json:"state"`
}

// Read confirms the entries before Position, and returns those that follow. If there are none, it waits for
// some while State.Exits equals Exits.
type Read struct {
	Reader   string `json:"reader"`
	Position int64  `json:"position"`
	Exits    int    `json:"exits"`
	Renew    bool   `json:"renew,omitempty"` // only keep the reader open
}

// Output is a part of the log.
type Output struct {
	Entries []Entry `json:"entries,omitempty"`
	More    bool    `json:"more,omitempty"` // the log has later entries
	State   State   `json:"state"`
}

// Entry is a piece of the main process's output.
type Entry struct {
	Stderr bool   `json:"stderr,omitempty"`
	Time   int64  `json:"time"` // in Unix nanoseconds
	Data   []byte `json:"data"`
}

// Write sends input to the run that is current, or next, when the reader is added.
type Write struct {
	Reader   string `json:"reader"`
	Sequence int64  `json:"sequence"` // counts the reader's writes, from 1
	Data     []byte `json:"data,omitempty"`
	End      bool   `json:"end,omitempty"` // close the input afterwards
}

// Stat describes a file, without following a symbolic link at the end of its path. It has Docker's field names.
type Stat struct {
	Name       string      `json:"name"`
	Size       int64       `json:"size"`
	Mode       fs.FileMode `json:"mode"`
	ModifiedAt time.Time   `json:"mtime"`
	LinkTarget string      `json:"linkTarget"` // the absolute path to which a link resolves
}
