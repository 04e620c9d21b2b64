package egressproxy

import (
	"errors"
	"fmt"
	"net/http"
	"slices"

	"golang.org/x/sys/unix"

	api "github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/recordingdir"
	"github.com/paddock-dev/paddock/internal/sandboxes/recording"
)

const maxLoggedURL = 512 // bytes

// ReasonFrozen is the Reason for traffic that a policy allows, but that cannot be recorded or replayed.
const ReasonFrozen = "only HTTP and HTTPS requests to a name can be recorded or replayed; make the domain live, or allow the address"

// ReasonUnused is the Reason for a decrypted connection without a request. It was a spare one, or the program rejected the certificate.
const ReasonUnused = "the program sent no request; if it rejected the proxy's certificate, " + trustRemedy

// A miss is never 404 or 410, which programs take for a real answer and remember. Nor is it 5xx, which they retry for minutes.
var (
	errMiss        = &refusal{Blocked, http.StatusForbidden, "the recording does not have this download"}
	errFrozen      = &refusal{Blocked, http.StatusForbidden, ReasonFrozen}
	errCredentials = &refusal{Blocked, http.StatusForbidden, "a request with credentials cannot be recorded or replayed; make the domain live"}
	errMethod      = &refusal{Blocked, http.StatusForbidden, "only GET and HEAD requests and Git's fetches can be recorded or replayed"}
	errMethodAgain = &refusal{Blocked, http.StatusForbidden, "this method cannot be replayed; the recorded run did without this request too"}
	errLongRequest = &refusal{Blocked, http.StatusForbidden, "the URL, or a header that selects the answer, is too long for a recording"}
	errFetch       = &refusal{Blocked, http.StatusForbidden, "the Git fetch is malformed, or too large for a recording"}
	errMixed       = &refusal{Blocked, http.StatusMisdirectedRequest, "recorded and live domains need separate connections, and recorded ones need HTTP/1"}
	errPartial     = &refusal{Failed, http.StatusBadGateway, "the server sent only a part of the body, which was not recorded"}

	errNoTask      = &refusal{Failed, http.StatusForbidden, "the recording does not have this task"}
	errDamaged     = &refusal{Failed, http.StatusForbidden, "the recording is damaged: a body or the task's index has changed or is missing"}
	errUnreadable  = &refusal{Failed, http.StatusForbidden, "the recording could not be read; its files must be readable by all users"}
	errUnwritable  = &refusal{Failed, http.StatusForbidden, "the recording could not be written; another user may own the task's index"}
	errFull        = &refusal{Failed, http.StatusForbidden, "the recording's volume is full"}
	errOversize    = &refusal{Failed, http.StatusForbidden, "the response or the task's index exceeds a limit of recordings"}
	errInterrupted = &refusal{Failed, http.StatusForbidden, "the egress proxy was restarted, which cut its connections and may have lost entries of the egress log"}
	errCutOff      = &refusal{Failed, http.StatusForbidden, "a pause has cut off a download"}
)

// misses has the refusal for each way in which a recording can lack an answer.
var misses = map[error]*refusal{
	recordingdir.ErrNoEntry:       errMiss,
	recordingdir.ErrOtherAccept:   {Blocked, http.StatusForbidden, "the recording has this URL only for another Accept header, for which the server may send another format"},
	recordingdir.ErrOtherProtocol: {Blocked, http.StatusForbidden, "the recording has this URL only for another Git-Protocol header"},
	recordingdir.ErrOtherFetch:    {Blocked, http.StatusForbidden, "the recording has only fetches of other commits or with other options from this repository"},
	recordingdir.ErrOnlyParts:     {Blocked, http.StatusForbidden, "the recording has this URL only for HEAD, or for another Range or If- header"},
}

// serverError is the entry of the log for a transient error, which the program gets as the server has sent it.
func serverError(status int) *refusal {
	return &refusal{Failed, status, fmt.Sprint("the server responded with status ", status, " when this was recorded")}
}

// storageRefusal explains an error of the recording's directory.
func (x *frozenRequest) storageRefusal(err error) *refusal {
	for cause, miss := range misses {
		if errors.Is(err, cause) {
			return miss
		}
	}
	switch {
	case errors.Is(err, recordingdir.ErrNoIndex):
		return errNoTask
	case errors.Is(err, recording.ErrDamaged):
		return errDamaged
	case errors.Is(err, recordingdir.ErrTooLarge):
		return errOversize
	case errors.Is(err, unix.ENOSPC):
		return errFull
	case x.dir.Writable:
		return errUnwritable
	}
	return errUnreadable
}

// DownloadProblem returns client.DownloadMissed, client.DownloadFailed or "" for an entry about a recorded name, or about no name.
func (e Entry) DownloadProblem() string {
	is := func(list ...*refusal) bool {
		return slices.ContainsFunc(list, func(r *refusal) bool { return r.reason == e.Reason })
	}
	switch {
	case e.Verdict == Allowed, is(errPolicy, errMethodAgain, errUnused, errNoRequest): // Programs open connections that they never use.
		return ""
	case is(errNoTask, errDamaged, errUnreadable, errUnwritable, errFull, errOversize, errInterrupted, errCutOff, errNoAuthority):
		return api.DownloadFailed
	}
	return api.DownloadMissed
}
