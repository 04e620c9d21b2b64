package imagebuild

import (
	"errors"
	"fmt"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/passwd"
)

// maxUsers is how many of an image's users its template lists.
const maxUsers = 500

// userLine is a stage's user, and the position of the step that chose it.
type userLine struct{ name, where string }

// check fails at the user's line unless t has that account. A USER alone needs none, because a
// later step may add it. RUN, a new WORKDIR and the result do.
func (u userLine) check(t *tree) error {
	_, _, err := t.account(u.name)
	if err == nil {
		return nil
	}
	missing := "user is not in /etc/passwd"
	if errors.Is(err, passwd.ErrNoGroup) {
		missing = "group is not in /etc/group"
	}
	return at(u.where, &fault.Error{
		Code: fault.BuildStepFailed, Message: fmt.Sprintf("USER %.200q: the %s", u.name, missing),
		Remedy: "correct the name, use a numeric ID, or add the account in an earlier step",
	})
}
