// Package passwd resolves users and groups from an image's /etc/passwd and
// /etc/group, by the rules that container runtimes apply to an image's User.
package passwd

import (
	"bufio"
	"cmp"
	"errors"
	"io"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"
)

const (
	maxFile = 4 << 20   // bytes read from each file
	maxLine = 256 << 10 // one group may list many members
)

// Errors of Find.
var (
	ErrNoUser  = errors.New("no such user")
	ErrNoGroup = errors.New("no such group")
)

// Files opens the two account files. A file that cannot be opened has no
// entries: an image may have no users at all.
type Files struct {
	Passwd, Group func() (io.ReadCloser, error)
}

// Account is the identity that a process runs with.
type Account struct {
	Name     string // the uid in digits if /etc/passwd has no entry
	UID, GID uint32
	Groups   []uint32 // GID first, then the supplementary groups
	Home     string
	Shell    string // empty if /etc/passwd names none
}

// Find resolves "user" or "user:group", each a name or a number. An empty user
// is root. root and every uid always exist; a uid without an entry has group 0
// and the home "/". An explicit group replaces all groups of the user.
func (f Files) Find(spec string) (Account, error) {
	user, group, _ := strings.Cut(spec, ":")
	user = cmp.Or(user, "0")
	a, listed := f.user(user)
	if !listed {
		switch uid, numeric := parseID(user); {
		case user == "root" || numeric && uid == 0:
			a = Account{Name: "root", Home: "/root"}
		case numeric:
			a = Account{Name: user, UID: uid, Home: "/"}
		default:
			return Account{}, ErrNoUser
		}
	}
	if group != "" {
		var ok bool
		if a.GID, ok = f.gid(group); !ok {
			return Account{}, ErrNoGroup
		}
	}
	a.Groups = []uint32{a.GID}
	if listed && group == "" {
		a.Groups = f.addMemberships(a.Groups, a.Name)
	}
	return a, nil
}

// user returns the first entry that matches. Digits are always a uid, even if
// an entry has them as its name.
func (f Files) user(user string) (a Account, listed bool) {
	want, numeric := parseID(user)
	scan(f.Passwd, func(fields []string) bool {
		if len(fields) < 4 || fields[0] == "" {
			return false
		}
		uid, uidOK := parseID(fields[2])
		gid, gidOK := parseID(fields[3])
		if !uidOK || !gidOK || numeric && uid != want || !numeric && fields[0] != user {
			return false
		}
		a, listed = Account{Name: fields[0], UID: uid, GID: gid, Home: "/"}, true
		if len(fields) > 5 && path.IsAbs(fields[5]) {
			a.Home = path.Clean(fields[5])
		}
		if len(fields) > 6 {
			a.Shell = fields[6]
		}
		return true
	})
	return a, listed
}

func (f Files) gid(group string) (gid uint32, ok bool) {
	if gid, ok = parseID(group); ok {
		return gid, true
	}
	scan(f.Group, func(fields []string) bool {
		if len(fields) >= 3 && fields[0] == group {
			gid, ok = parseID(fields[2])
		}
		return ok
	})
	return gid, ok
}

func (f Files) addMemberships(groups []uint32, name string) []uint32 {
	scan(f.Group, func(fields []string) bool {
		if len(fields) >= 4 && slices.Contains(strings.Split(fields[3], ","), name) {
			if gid, ok := parseID(fields[2]); ok && !slices.Contains(groups, gid) {
				groups = append(groups, gid)
			}
		}
		return false
	})
	return groups
}

// Users returns the uids of root and of the first users, by name. It has at most limit entries.
func (f Files) Users(limit int) map[string]uint32 {
	const maxName = 64
	users := map[string]uint32{"root": 0}
	scan(f.Passwd, func(fields []string) bool {
		if _, seen := users[fields[0]]; !seen && len(fields) >= 4 && len(fields[0]) <= maxName {
			if uid, ok := parseID(fields[2]); ok {
				users[fields[0]] = uid
			}
		}
		return len(users) >= limit
	})
	return users
}

// Names returns the names of all uids and gids. Id 0 always has one.
func (f Files) Names() (users, groups map[uint32]string) {
	return names(f.Passwd), names(f.Group)
}

func names(open func() (io.ReadCloser, error)) map[uint32]string {
	byID := map[uint32]string{}
	scan(open, func(fields []string) bool {
		if len(fields) < 3 {
			return false
		}
		if id, ok := parseID(fields[2]); ok && byID[id] == "" {
			byID[id] = fields[0]
		}
		return false
	})
	if byID[0] == "" {
		byID[0] = "root"
	}
	return byID
}

// parseID rejects the largest number, which system calls read as "no change".
func parseID(s string) (uint32, bool) {
	n, err := strconv.ParseUint(s, 10, 32)
	return uint32(n), err == nil && n != math.MaxUint32
}

// scan calls visit with the fields of each entry until it returns true.
func scan(open func() (io.ReadCloser, error), visit func(fields []string) bool) {
	f, err := open()
	if err != nil {
		return
	}
	defer f.Close()
	lines := bufio.NewScanner(io.LimitReader(f, maxFile))
	lines.Buffer(nil, maxLine)
	for lines.Scan() {
		line := strings.TrimSpace(lines.Text())
		if !strings.HasPrefix(line, "#") && visit(strings.Split(line, ":")) {
			return
		}
	}
}
