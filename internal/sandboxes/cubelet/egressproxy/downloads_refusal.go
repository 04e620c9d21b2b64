package egressproxy

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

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
	errMethod      = &refusal{Blocked, http.StatusForbidden, "only GET and HEAD requests can be recorded or replayed"}
	errMethodAgain = &refusal{Blocked, http.StatusForbidden, "only GET and HEAD requests can be replayed; the recorded run did without this request too"}
	errLongRequest = &refusal{Blocked, http.StatusForbidden, "the URL or the Accept header is too long for a recording"}
	errConcealed   = &refusal{Blocked, http.StatusForbidden, "an earlier sandbox recorded the redirect to this URL without following it, and its query is not stored; record into a new task"}
	errMixed       = &refusal{Blocked, http.StatusMisdirectedRequest, "recorded and live domains need separate connections, and recorded ones need HTTP/1"}
	errPartial     = &refusal{Failed, http.StatusBadGateway, "the server sent only a part of the body, which was not recorded"}
	errUnframed    = &refusal{Failed, http.StatusBadGateway, "the response has neither a length nor chunks, so it may be incomplete and was not recorded; make the domain live"}

	errNoTask      = &refusal{Failed, http.StatusForbidden, "the recording does not have this task"}
	errDamaged     = &refusal{Failed, http.StatusForbidden, "the recording is damaged: a body or the task's index has changed or is missing"}
	errUnreadable  = &refusal{Failed, http.StatusForbidden, "the recording could not be read; its files must be readable by all users"}
	errUnwritable  = &refusal{Failed, http.StatusForbidden, "the recording could not be written; another user may own the task's index"}
	errFull        = &refusal{Failed, http.StatusForbidden, "the recording's volume is full"}
	errOversize    = &refusal{Failed, http.StatusForbidden, "the response or the task's index exceeds a limit of recordings"}
	errInterrupted = &refusal{Failed, http.StatusForbidden, "downloads may have been interrupted, and this log may lack some of them"}
)

// unstorable is the refusal for a response that must not be recorded. The program gets its status if that is an error.
func unstorable(status int) *refusal {
	r := &refusal{Failed, http.StatusBadGateway, fmt.Sprint("the server responded with status ", status, ", which was not recorded")}
	if status >= http.StatusBadRequest && status < 600 {
		r.status = status
	}
	return r
}

// storageRefusal explains an error of the recording's directory.
func (x *frozenRequest) storageRefusal(err error) *refusal {
	switch {
	case errors.Is(err, recordingdir.ErrNoEntry):
		return errMiss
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

// Interruption returns the entry that tells a sandbox with a recording that it cannot rely on its log.
func Interruption() Entry {
	return Entry{Time: time.Now(), Verdict: errInterrupted.verdict, Reason: errInterrupted.reason, Connections: 1}
}

// DownloadProblem returns client.DownloadMissed, client.DownloadFailed or "" for an entry about a recorded name, or about no name.
func (e Entry) DownloadProblem() string {
	is := func(list ...*refusal) bool {
		return slices.ContainsFunc(list, func(r *refusal) bool { return r.reason == e.Reason })
	}
	switch {
	case e.Verdict == Allowed, is(errPolicy, errMethodAgain, errUnused, errNoRequest): // Programs open connections that they never use.
		return ""
	case is(errNoTask, errDamaged, errUnreadable, errUnwritable, errFull, errOversize, errInterrupted, errNoAuthority):
		return api.DownloadFailed
	}
	return api.DownloadMissed
}
