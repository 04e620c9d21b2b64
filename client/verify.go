package client

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
)

// Values of [VerifyFinding.Status].
const (
	VerifyRepaired  = "REPAIRED"  // it was damaged, and is intact now
	VerifyAtRisk    = "AT_RISK"   // its stored data is missing or damaged
	VerifyUnchecked = "UNCHECKED" // the check failed, for example because a store is unreachable
)

// VerifyFinding is an object that a verification did not find intact.
type VerifyFinding struct {
	Status  string `json:"status"`           // VerifyRepaired, VerifyAtRisk or VerifyUnchecked
	Kind    string `json:"kind"`             // such as sandbox, snapshot, volume, image or run
	ID      string `json:"id,omitempty"`     // the object's ID
	Name    string `json:"name,omitempty"`   // name of a volume, or of an image's templates
	Tenant  string `json:"tenant,omitempty"` // the tenant that owns it
	Message string `json:"message"`          // what is wrong
	Remedy  string `json:"remedy,omitempty"` // what to do about it
}

// VerifyPage is the result of a few seconds of a verification.
type VerifyPage struct {
	Section  string          `json:"section"`          // what the page covers, such as images or copies
	Checked  int             `json:"checked"`          // objects checked in this section so far
	Total    int             `json:"total,omitempty"`  // an estimate for the section; 0 if there is none
	Findings []VerifyFinding `json:"findings"`         // the objects of this page that were not intact
	Cursor   string          `json:"cursor,omitempty"` // cursor of the next page; empty on the last one
}

// VerifyResponse is a page of a verification.
type VerifyResponse struct {
	Envelope
	VerifyPage
	CloudObjects bool `json:"cloud_objects,omitempty"` // the database records objects that only the cloud role can check
}

// VerifyOptions configure [Client.Verify].
type VerifyOptions struct {
	Quick    bool             // check that the data exists, without reading it
	Hosts    bool             // also check the saved state on hosts, and repair it from durable copies
	Cloud    *Client          // has the address of the cloud role, if the master does not forward to it
	Progress func(VerifyPage) // if set, receives each page
}

// VerifyReport is the result of [Client.Verify].
type VerifyReport struct {
	OK       bool            `json:"ok"`      // nothing is at risk or unchecked
	Checked  map[string]int  `json:"checked"` // by section
	Findings []VerifyFinding `json:"findings"`
}

// Verify checks the stored data of the whole installation, and repairs what a
// host still has. It needs an operator key. Damage is in the report, and is not
// an error. After an error, the report has the findings so far.
//
// Verify makes many requests, which may reach different masters. Once a server
// has responded, it retries a failed request for about half a minute.
func (c *Client) Verify(ctx context.Context, o VerifyOptions) (VerifyReport, error) {
	report := VerifyReport{Checked: map[string]int{}, Findings: []VerifyFinding{}}
	last, err := c.verifyPages(ctx, http.MethodPost, "/cube/verify", o, &report)
	if err != nil {
		return report, err
	}
	if _, checked := report.Checked["hosts"]; o.Hosts && !checked {
		report.Findings = append(report.Findings, VerifyFinding{
			Status: VerifyUnchecked, Kind: "hosts", Message: "the master cannot check hosts", Remedy: "upgrade all masters; then verify again",
		})
	}
	o.Hosts = false
	_, err = cmp.Or(o.Cloud, c).verifyPages(ctx, http.MethodGet, "/api/v1/verify", o, &report)
	if noCloud := errors.Is(err, fault.Unsupported) && !last.CloudObjects; err != nil && !noCloud {
		report.Findings = append(report.Findings, VerifyFinding{
			Status: VerifyUnchecked, Kind: "cloud", Message: "Revisions and uploads: " + err.Error(),
			Remedy: "start or upgrade the cloud role, and set console.cloud_url or PADDOCK_CLOUD_ADDRESS to its address",
		})
	}
	report.OK = !slices.ContainsFunc(report.Findings, func(f VerifyFinding) bool { return f.Status != VerifyRepaired })
	return report, ctx.Err()
}

// verifyPages adds the pages of one role to report, and returns the last one.
func (c *Client) verifyPages(ctx context.Context, method, path string, o VerifyOptions, report *VerifyReport) (VerifyResponse, error) {
	const maxFailures = 10
	for cursor, failures := "", 0; ; {
		page, err := callFor[VerifyResponse](ctx, c, method, query{}.set("cursor", cursor).flag("quick", o.Quick).flag("hosts", o.Hosts).on(path), nil)
		if err != nil {
			if failures++; cursor == "" || failures > maxFailures || backoff.Sleep(ctx, backoff.Delay(100*time.Millisecond, 5*time.Second, failures)) != nil {
				return page, err
			}
			continue
		}
		report.Checked[page.Section], report.Findings = page.Checked, append(report.Findings, page.Findings...)
		if o.Progress != nil {
			o.Progress(page.VerifyPage)
		}
		if cursor, failures = page.Cursor, 0; cursor == "" {
			return page, nil
		}
	}
}
