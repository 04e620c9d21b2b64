package verification

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/serve"
)

// numbers is a section of n objects, each of which takes a while and has a finding.
func numbers(name string, n int, each time.Duration, status string) Section {
	return Section{Name: name, List: func(_ context.Context, after string) ([]Check, string, error) {
		last, err := strconv.Atoi(cmp.Or(after, "0"))
		var items []int
		for i := last + 1; i <= min(n, last+BatchSize); i++ {
			items = append(items, i)
		}
		checks, next := Batch(items, strconv.Itoa, func(_ context.Context, i int) *client.VerifyFinding {
			time.Sleep(each)
			return &client.VerifyFinding{Status: status, ID: fmt.Sprint(name, i)}
		})
		return checks, next, err
	}}
}

// balancer loses every third response, and has no cloud role.
type balancer struct {
	sections          []Section
	cloudObjects      bool
	calls, keepAlives int
}

func (b *balancer) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	if r.Method == http.MethodGet {
		serve.WriteError(w, r, fault.New(fault.Unsupported, "no cloud"))
		return w.Result(), nil
	}
	err := Serve(w, r, func(bool) []Section { return b.sections }, func(p client.VerifyPage) any {
		return client.VerifyResponse{VerifyPage: p, CloudObjects: b.cloudObjects}
	})
	if b.calls++; b.calls%3 == 0 || err != nil {
		return nil, cmp.Or(err, io.ErrUnexpectedEOF)
	}
	b.keepAlives += strings.Index(w.Body.String(), "{")
	return w.Result(), nil
}

func (b *balancer) verify(t *testing.T) (report client.VerifyReport) {
	synctest.Test(t, func(t *testing.T) {
		var err error
		if report, err = client.New("http://127.0.0.1", "key", client.WithHTTPClient(&http.Client{Transport: b})).Verify(t.Context(), client.VerifyOptions{}); err != nil {
			t.Fatal(err)
		}
	})
	return report
}

func TestPagesCoverEveryObjectOnce(t *testing.T) {
	const status = client.VerifyRepaired
	b := &balancer{sections: []Section{numbers("many", 1000, time.Second/10, status), numbers("none", 0, 0, status), numbers("large", 1, time.Hour, status)}}
	report, seen := b.verify(t), map[string]bool{}
	for _, f := range report.Findings {
		seen[f.ID] = true
	}
	if !report.OK || len(seen) != 1001 || len(report.Findings) != 1001 || report.Checked["many"] != 1000 || b.calls < 10 || b.keepAlives < 700 {
		t.Errorf("%v, %d findings on %d objects, %d calls, %d keep-alives", report.Checked, len(report.Findings), len(seen), b.calls, b.keepAlives)
	}
}

func TestUnreachableStoreEndsOnlyItsSection(t *testing.T) {
	b := &balancer{sections: []Section{numbers("down", 1000, time.Minute, client.VerifyUnchecked), numbers("refused", 100, 0, client.VerifyUnchecked)}}
	if report := b.verify(t); report.OK || report.Checked["down"] != maxStalls*BatchSize || report.Checked["refused"] != 100 {
		t.Error(report.OK, report.Checked)
	}
}

func TestObjectsWithoutACloudRoleAreUnchecked(t *testing.T) {
	if report := (&balancer{sections: []Section{numbers("none", 0, 0, "")}, cloudObjects: true}).verify(t); report.OK {
		t.Error(report)
	}
}
