package gateway

import (
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/supportpb"
)

func retryFor(d time.Duration) func(*Options, *supportpb.GetModelResponse) {
	return func(o *Options, _ *supportpb.GetModelResponse) { o.ModelRetryTime = d }
}

func TestGatewayWaitsOutFailures(t *testing.T) {
	t.Parallel()
	for _, status := range []int{429, 529, 200, 0} {
		var requests atomic.Int32
		r := modelRig(t, pathChat, func(w http.ResponseWriter, r *http.Request) {
			switch n := requests.Add(1); {
			case n > 2:
				_, _ = io.WriteString(w, chatAnswer)
			case status == 200:
				startStream(w, r, "event: error\n"+events(`{"type":"error","error":{"type":"overloaded_error"}}`))
			case status == 0 && n == 1:
				w.WriteHeader(http.StatusBadGateway)
			case status == 0:
				panic(http.ErrAbortHandler)
			default:
				w.WriteHeader(status)
			}
		}, retryFor(20*time.Second))
		r.chat().wantOK(t, chatAnswer)
		r.wantFailure(nil)
		r.wantUsage("10/5")
		if reports := received[*supportpb.ReportFailureRequest](r.cloud); len(reports) != 2 || reports[1].GetPermanent() {
			t.Errorf("%d: want two warnings, got %v", status, reports)
		}
	}
}

func TestGatewayGivesUp(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		retryTime        time.Duration
		retryAfter, body string
	}{
		"the time is over":     {retryTime: 50 * time.Millisecond},
		"the wait is too long": {retryTime: time.Hour, retryAfter: "86400"},
		"no credit":            {retryTime: time.Hour, body: `{"error":{"code":"insufficient_quota"}}`},
	} {
		r := modelRig(t, pathChat, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Retry-After", c.retryAfter)
			http.Error(w, c.body, http.StatusTooManyRequests)
		}, retryFor(c.retryTime))
		for _, endsRun := range []bool{false, true} {
			r.chat().wantError(t, 400, fault.ModelRateLimited)
			if reports := received[*supportpb.ReportFailureRequest](r.cloud); reports[len(reports)-1].GetPermanent() != endsRun {
				t.Errorf("%s: reported %v", name, reports)
			}
		}
		r.wantUsage("")
	}
}

func TestRetryAfter(t *testing.T) {
	now := time.Unix(1e9, 0).UTC()
	for value, want := range map[string]time.Duration{
		"": 0, "soon": 0, "-1": 0, "NaN": 0, "1.5": 1500 * time.Millisecond, "1e30": 1e9 * time.Second, now.Add(time.Minute).Format(http.TimeFormat): time.Minute,
	} {
		if got := retryAfter(http.Header{"Retry-After": {value}}, now); got != want {
			t.Errorf("%q: got %s, want %s", value, got, want)
		}
	}
}
