// Package containerlink is the protocol with which `paddock docker` has a sandbox's guest run a container.
//
// The guest holds all of the container's state, so any number of clients see the same one. Clients reach the
// guest's port through the master, with the sandbox's access token. Each call has the same effect when it is
// repeated, so a client whose connection breaks sends it again. Calls are POST requests with JSON bodies,
// except those of PathStat, PathArchive and PathMount.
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
	// LabelName, LabelImage and LabelFailed show a container in lists of sandboxes.
	LabelName   = Label + ".name"
	LabelImage  = Label + ".image"
	LabelFailed = Label + ".failed" // the fault code, after Paddock has failed the container
	// LabelExit describes the end of a container's last run, from when its sandbox is paused until its next start. It begins
	// with the exit code and a space.
	LabelExit = Label + ".exit"
	// TrailerError says why an archive ends early.
	TrailerError = "X-Paddock-Error"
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
	PathRest    = "/container/rest"    // Rest; State
	// PathMount takes the changes to the source of Spec.Mounts[?index=], and responds with those to its target: see package mirror.
	// ?run= is State.Exits, and ?sequence= counts that run's calls from 1. The first empties the target. ?last=true follows the exit.
	PathMount = "/container/mount"
	PathStat  = "/container/stat" // GET with ?path=; Stat
	// PathArchive is a tar archive of ?path= for GET. PUT extracts one into that directory. There, ?user= gives the
	// files to a user, and ?keep_kinds=true forbids replacing a directory with a file or the reverse.
	PathArchive = "/container/archive"
)

// LogSize bounds a container's log, which is a file in its sandbox.
const LogSize = 1 << 30

// StateDir is where the guest keeps the container's log and its record, in / or else in /run.
const StateDir = ".paddock-container"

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
	// Shielded makes the main process ignore the signals from inside that it does not handle, as PID 1 would, where the kernel can.
	Shielded bool `json:"shielded,omitempty"`
	// Lasting makes the container outlast a restart of its guest, as a stopped one.
	Lasting bool     `json:"lasting,omitempty"`
	Hosts   []Host   `json:"hosts,omitempty" max:"1000"`
	Scratch []string `json:"scratch,omitempty" max:"32"` // directories that are emptied before each later run
	Mounts  []Mount  `json:"mounts,omitempty" max:"64"`
	Check   *Check   `json:"check,omitempty"`
	// Details is kept for clients. The guest does not read it.
	Details []byte `json:"details,omitempty"`
}

// Host is an entry of /etc/hosts.
type Host struct {
	Name    string `json:"name"`
	Address string `json:"address,omitempty"` // empty for the container's own
}

// Mount is a path whose files a client copies in both directions.
type Mount struct {
	Target   string `json:"target"`
	File     bool   `json:"file,omitempty"`
	ReadOnly bool   `json:"read_only,omitempty"` // the client's files win over any change
}

// Check is a health check. The fields have Docker's meanings, and none is zero except StartPeriod.
type Check struct {
	Command                                       []string `max:"32768"`
	Interval, Timeout, StartPeriod, StartInterval time.Duration
	Retries                                       int
}

// Health is the state of a Check. It has Docker's field names.
type Health struct {
	Status        string // starting, healthy or unhealthy
	FailingStreak int
	Log           []CheckResult // only the last
}

// CheckResult is one attempt of a Check.
type CheckResult struct {
	Start, End time.Time
	ExitCode   int
	Output     string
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
	Health     *Health   `json:"health,omitempty"`
	// StraySignal is the signal that ended the last run of a Shielded process, although no client had sent one.
	StraySignal int `json:"stray_signal,omitempty"`
	// Interrupted says that the last run ended because the guest did.
	Interrupted bool   `json:"interrupted,omitempty"`
	LogError    string `json:"log_error,omitempty"` // why the log lacks output
	Resting     bool   `json:"resting,omitempty"`   // see Rest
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

// Rest begins or ends the wait of a stopped container for a pause of its sandbox. While State.Resting is set, the guest holds
// off the calls whose effect that pause would undo.
type Rest struct {
	Resting bool `json:"resting"`
}

// Pause stops or continues all processes of a running container.
type Pause struct {
	Paused bool `json:"paused"`
}

// Open adds a reader of the log. A reader that makes no call for two minutes is closed.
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
