package commandlink

import "strings"

// The routes with which a cubelet observes commands, whichever API has started them.
const (
	// PathList returns a List as JSON.
	PathList = "/commands"
	// PathWatch takes the parameters pid and offset. Its response is a stream of frames: KindWatching,
	// then output, with another KindWatching wherever some is skipped, and finally KindEnded.
	PathWatch = "/commands/watch"
)

// HeaderDetached marks a cubelet's call of envd's Start for a command that will have no client. The
// guest keeps the recent output of such a command, also after its end.
const HeaderDetached = "X-Paddock-Detached"

// Watching says where the output of a watched command continues.
type Watching struct {
	Offset  int64 `json:"offset"`
	Running bool  `json:"running"` // the command had not exited when the watch began
}

// End says how a command ended, and when it ran. The times are in Unix nanoseconds.
type End struct {
	Code      int32  `json:"code"`
	Status    string `json:"status"` // as os/exec formats it
	TimedOut  bool   `json:"timed_out,omitempty"`
	StartedAt int64  `json:"started_at"`
	EndedAt   int64  `json:"ended_at"`
}

// List has the commands of a sandbox, oldest first.
type List struct {
	Commands []Info `json:"commands" max:"4096"`
}

// Info describes a command. It has no variables, because they often hold secrets.
type Info struct {
	PID     uint32   `json:"pid"`
	Command []string `json:"command"`
	Cwd     string   `json:"cwd"`
	End     *End     `json:"end,omitempty"`
}

const (
	maxListed    = 4096     // commands in a list
	maxListText  = 1 << 20  // bytes of all arguments and directories in a list
	maxInfoText  = 16 << 10 // bytes of one command's arguments and directory
	argumentCost = 8        // bytes that each argument counts besides its text, so that empty ones count too
	ellipsis     = "…"

	// MaxListBytes bounds the JSON of a bounded list, in which an escaped byte takes up to six.
	MaxListBytes = 8 << 20
)

// Bounded returns a list that fits in one message. It has the newest 4,096 commands, and a text that
// had to be shortened ends in an ellipsis.
func (l List) Bounded() List {
	commands := l.Commands[max(0, len(l.Commands)-maxListed):]
	bounded := List{Commands: make([]Info, len(commands))}
	for i, c := range commands {
		room := min(maxInfoText, maxListText/len(commands))
		c.Cwd = shorten(c.Cwd, room/2)
		c.Command = shortenArguments(c.Command, room-len(c.Cwd))
		bounded.Commands[i] = c
	}
	return bounded
}

func shortenArguments(arguments []string, room int) []string {
	kept := []string{}
	for _, argument := range arguments {
		room -= argumentCost
		if len(argument) > room {
			return append(kept, validClip(argument, max(0, room))+ellipsis)
		}
		kept = append(kept, validClip(argument, room))
		room -= len(argument)
	}
	return kept
}

func shorten(text string, room int) string {
	if len(text) > room {
		return validClip(text, room-len(ellipsis)) + ellipsis
	}
	return validClip(text, room)
}

// validClip returns at most n bytes of text, without the rest of a character that was cut in two.
func validClip(text string, n int) string { return strings.ToValidUTF8(text[:min(len(text), n)], "") }
