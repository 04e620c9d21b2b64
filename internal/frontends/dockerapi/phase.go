package dockerapi

import "github.com/paddock-dev/paddock/internal/platform/fsm"

// phase is what this server has to do with a container. Whether the container runs is for its guest to say.
type phase string

const (
	seen       phase = "seen"       // its clients have only looked at it
	used       phase = "used"       // they depend on it, so that a failure of it is one of the server
	removing   phase = "removing"   // its last output is being read
	deleting   phase = "deleting"   // the master has been asked to delete its sandbox
	discarding phase = "discarding" // a client that has never used it removes it
	removed    phase = "removed"
	broken     phase = "broken" // Paddock has failed it, but no client has depended on it yet
	failed     phase = "failed"
)

type event string

const (
	onUse    event = "use"
	onRemove event = "remove"
	onDelete event = "delete"
	onGone   event = "gone"
	onFail   event = "fail"
)

// lifecycle has all changes of a container's phase. An event that a phase does not accept changes nothing.
var lifecycle = fsm.Must(fsm.Spec[phase, event, fsm.None]{
	Name: "container", Initial: seen, Final: []phase{removed, failed},
	States: []phase{seen, used, removing, deleting, discarding, removed, broken, failed},
	Rules: []fsm.Rule[phase, event]{
		{On: onUse, From: []phase{seen}, To: used, Why: "a client does more than list or inspect it"},
		{On: onUse, From: []phase{broken}, To: failed, Why: "a client gets the error"},
		{On: onRemove, From: []phase{used}, To: removing, Why: "docker rm, or an exit with --rm"},
		{On: onRemove, From: []phase{seen}, To: discarding, Why: "docker rm"},
		{On: onDelete, From: []phase{used, removing}, To: deleting, Why: "clients have its output"},
		{On: onGone, From: []phase{seen, used, removing, deleting, discarding}, To: removed, Why: "some server has removed it"},
		{On: onFail, From: []phase{used, removing, deleting}, To: failed, Why: "its results cannot be trusted"},
		{On: onFail, From: []phase{seen, discarding}, To: broken, Why: "its results cannot be trusted"},
	},
})

// step applies an event, and reports whether the phase has changed. It needs c.mu.
func (c *container) step(on event) bool {
	to, err := lifecycle.Step(c.phase, on, fsm.None{})
	if err != nil {
		return false
	}
	c.phase = to
	return true
}

func (p phase) isLeaving() bool { return p == removing || p == deleting || p == discarding }

func (p phase) isFailure() bool { return p == broken || p == failed }
