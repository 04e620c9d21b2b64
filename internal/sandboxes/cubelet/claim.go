package cubelet

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/cgroup"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/durable"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/mount"
)

// claim records which installation uses a tag. A cubelet removes every resource with its tag that it
// does not know, and containers on one machine often have the same data directory path. The claim is
// stored in the data directory, the run directory and the parent cgroup.
type claim struct {
	Tag string `json:"tag"`
	Dir string `json:"dir"`
	ID  string `json:"id"` // random
	// Mount identifies the storage behind Dir, so that a data directory that was emptied still
	// owns, and removes, what it left running.
	Mount string `json:"mount"`
}

const (
	claimFile = "tag"
	// parentsFile, in the run directory, lists the parent cgroups that may contain sandboxes.
	parentsFile = "cgroups"
)

var tagPattern = regexp.MustCompile(`^[0-9a-f]{4}$`)

// Tag returns the short name that marks a data directory's resources, so that several cubelets can
// share a machine.
func Tag(dataDir string) string { return storedClaim(filepath.Join(dataDir, "cubelet")).Tag }

// RunDir returns the directory for a data directory's state that does not survive a reboot. It
// exists while the cubelet or any of its sandboxes runs.
func RunDir(dataDir string) string { return runDirOf(Tag(dataDir)) }

func runDirOf(tag string) string { return "/run/paddock-" + tag }

func shortHash(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:2])
}

// storedClaim returns the claim in dir, or a new one if there is none or dir has been moved.
func storedClaim(dir string) (c claim) {
	b, err := os.ReadFile(filepath.Join(dir, claimFile))
	if err != nil || json.Unmarshal(b, &c) != nil || c.Dir != dir || !tagPattern.MatchString(c.Tag) {
		return claim{Tag: shortHash(dir), Dir: dir, ID: rand.Text()}
	}
	return c
}

// claimTag chooses a tag that no other installation on the machine uses, and creates the run
// directory and the parent cgroup for it.
func claimTag(dir, cgroupParent string, j journal.Journal) (tag string, groups *cgroup.Parent, err error) {
	if err := checkNotCopied(dir, j); err != nil {
		return "", nil, err
	}
	c := storedClaim(dir)
	if c.Mount, err = mount.Identify(dir); err != nil {
		return "", nil, fault.Wrap(fault.DataDirUnusable, err, "cubelet")
	}
	unlock, err := lockDir("/run") // against a cubelet that starts at the same moment
	if err != nil {
		return "", nil, fault.Wrap(fault.DataDirUnusable, err, "cubelet")
	}
	defer unlock()
	for try := 0; c.taken(cgroupParent); try++ {
		entries, _, err := j.List()
		if err != nil {
			return "", nil, fault.Wrap(fault.DataDirUnusable, err, "journal")
		}
		if try == 100 || slices.ContainsFunc(entries, func(e journal.Entry) bool { return e.Kernel.Alive() }) {
			return "", nil, fault.New(fault.DataDirLocked,
				"%s belongs to another installation, and %s cannot change its tag while the sandboxes in its journal run",
				runDirOf(c.Tag), dir)
		}
		c.Tag = shortHash(fmt.Sprint(c.ID, try))
	}
	run, own := runDirOf(c.Tag), path.Join("/", cgroupParent, "paddock-"+c.Tag)
	listed, _ := os.ReadFile(filepath.Join(run, parentsFile))                 // absent at the first start
	parents := append(strings.Fields(string(listed)), own, "/paddock-"+c.Tag) // older releases list nothing and use the root
	slices.Sort(parents)
	parents = slices.Compact(parents)
	record, err := json.Marshal(c)
	if err == nil {
		err = errors.Join(os.MkdirAll(run, 0o700), durable.Replace(filepath.Join(dir, claimFile), record))
	}
	for name, content := range map[string]string{"owner": dir, claimFile: string(record), parentsFile: strings.Join(parents, "\n")} {
		if err == nil {
			err = durable.Replace(filepath.Join(run, name), []byte(content))
		}
	}
	if err != nil {
		return "", nil, fault.Wrap(fault.DataDirUnusable, err, "cubelet")
	}
	if groups, err = cgroup.Open(own, parents...); err == nil {
		err = groups.Claim(record)
	}
	if err != nil {
		return "", nil, fault.Wrap(fault.RuntimeFailed, err, "cgroups")
	}
	return c.Tag, groups, nil
}

// checkNotCopied refuses a copy of another data directory on this machine whose sandboxes still run. The copy's
// cubelet would adopt them, and stop them when it stops.
func checkNotCopied(dir string, j journal.Journal) error {
	var c claim
	b, _ := os.ReadFile(filepath.Join(dir, claimFile)) // absent at the first start
	_ = json.Unmarshal(b, &c)                          // likewise
	original, _ := os.Stat(c.Dir)                      // nil after a move
	here, _ := os.Stat(dir)                            // the caller has created it
	if original == nil || os.SameFile(original, here) || storedClaim(c.Dir).ID != c.ID {
		return nil
	}
	entries, _, err := j.List()
	if err != nil {
		return fault.Wrap(fault.DataDirUnusable, err, "journal")
	}
	if slices.ContainsFunc(entries, func(e journal.Entry) bool { return e.Kernel.Alive() }) {
		return &fault.Error{
			Code: fault.HostIDTaken, Message: dir + " is a copy of " + c.Dir + ", whose sandboxes are running",
			Remedy: "give a new host an empty data directory and its own cubelet.node_id",
		}
	}
	return nil
}

// taken reports whether another installation has claimed c.Tag.
func (c claim) taken(cgroupParent string) bool {
	run, name := runDirOf(c.Tag), "paddock-"+c.Tag
	if dir, _ := os.ReadFile(filepath.Join(run, "owner")); len(dir) > 0 && string(dir) != c.Dir {
		return true // older releases write only this file
	}
	inRun, _ := os.ReadFile(filepath.Join(run, claimFile))
	return slices.ContainsFunc([][]byte{inRun, cgroup.Owner(name), cgroup.Owner(path.Join(cgroupParent, name))}, func(record []byte) bool {
		var other claim
		return json.Unmarshal(record, &other) == nil && (other.Dir != c.Dir || other.ID != c.ID && other.Mount != c.Mount)
	})
}

// lockDir waits for an exclusive lock on a directory.
func lockDir(dir string) (unlock func(), err error) {
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX); err != nil {
		return nil, errors.Join(fmt.Errorf("locking %s: %w", dir, err), f.Close())
	}
	return func() { _ = f.Close() }, nil
}
