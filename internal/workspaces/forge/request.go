package forge

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
)

const (
	requestTimeout = time.Minute
	maxResponse    = 16 << 20 // bytes; a full page of pull requests with the longest descriptions fits
	maxItems       = 20000    // of one response; Gitea does not page comments
	maxRedirects   = 3
	pageSize       = 100 // Gitea lowers it to its own maximum
)

type response struct {
	status int
	header http.Header
	body   []byte
}

// call sends a request to a path below the repository's, and decodes a successful response into out.
func (c *Client) call(ctx context.Context, method, path string, in, out any) (http.Header, error) {
	resp, err := c.send(ctx, method, c.apiURL()+path, in)
	if err == nil && c.kind == GitLab && c.root == 0 && len(c.path) > 2 && resp.status < 500 && resp.status != http.StatusTooManyRequests && !json.Valid(resp.body) {
		// There is no API at the host's root, so the path's first element is not a group but GitLab's relative URL.
		c.root = 1
		resp, err = c.send(ctx, method, c.apiURL()+path, in)
	}
	if err == nil && c.kind == GitLab && c.id == 0 && method != http.MethodGet && resp.status == http.StatusMethodNotAllowed {
		// GitLab redirects only GET requests from a project's former path.
		repo, err := c.repository(ctx)
		if err != nil {
			return nil, err
		} else if c.id = repo.ID; c.id != 0 {
			return c.call(ctx, method, path, in, out)
		}
	}
	resource, _, _ := strings.Cut(c.apiURL()+path, "?")
	return resp.header, c.decode(method+" "+resource, resp, err, out)
}

func (c *Client) decode(what string, resp response, err error, out any) error {
	switch {
	case err != nil:
		return c.connectError(what, err)
	case resp.status/100 != 2:
		return c.statusError(what, resp)
	case json.Unmarshal(resp.body, out) != nil:
		return fault.New(fault.ForgeUnavailable, "%s: the response is not from the %s API", what, c.kind)
	}
	return nil
}

// send makes one request. It follows redirects, as for a renamed repository, only on the same host.
func (c *Client) send(ctx context.Context, method, address string, in any) (response, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	var body []byte
	if in != nil {
		var err error
		if body, err = json.Marshal(in); err != nil {
			return response{}, err
		}
	}
	for range maxRedirects + 1 {
		req, err := http.NewRequestWithContext(ctx, method, address, bytes.NewReader(body))
		if err != nil {
			return response{}, err
		}
		c.setHeaders(req.Header, in != nil)
		resp, err := c.roundTrip(req)
		if err != nil || resp.status/100 != 3 {
			return resp, err
		}
		next, err := req.URL.Parse(resp.header.Get("Location"))
		if err != nil || next.Scheme != "https" || normalHost(next.Host) != normalHost(req.URL.Host) {
			return resp, &fault.Error{
				Code: fault.ForgeNotFound, Message: "the forge redirects to another host or to plain HTTP", Remedy: "use the repository's current URL",
			}
		}
		next.User = nil
		address, c.moved = next.String(), true
	}
	return response{}, fault.New(fault.ForgeUnavailable, "more than %d redirects", maxRedirects)
}

func (c *Client) setHeaders(h http.Header, hasBody bool) {
	h.Set("User-Agent", "paddock")
	h.Set("Accept", "application/json")
	if c.kind == GitHub {
		h.Set("Accept", "application/vnd.github+json")
	}
	if hasBody {
		h.Set("Content-Type", "application/json")
	}
	switch {
	case c.token == "":
	case c.kind == Gitea:
		h.Set("Authorization", "token "+c.token)
	default:
		h.Set("Authorization", "Bearer "+c.token)
	}
}

func (c *Client) roundTrip(req *http.Request) (response, error) {
	resp, err := c.http.Do(req)
	if err != nil {
		return response{}, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxResponse+1))
	if len(body) > maxResponse {
		err = fault.New(fault.ForgeUnavailable, "the response is larger than %d MiB", maxResponse>>20)
	}
	return response{resp.StatusCode, resp.Header, body}, err
}

// bounded is a JSON array that cannot take much more memory than its text.
type bounded[T any] []T

// UnmarshalJSON implements json.Unmarshaler.
func (b *bounded[T]) UnmarshalJSON(text []byte) error {
	dec := json.NewDecoder(bytes.NewReader(text))
	if start, err := dec.Token(); err != nil || start != nil && start != json.Delim('[') {
		return errors.New("not an array")
	}
	for dec.More() {
		var item T
		if err := dec.Decode(&item); err != nil || len(*b) == maxItems {
			return errors.New("an invalid item, or too many")
		}
		*b = append(*b, item)
	}
	return nil
}

// list calls visit for each item of a collection until it returns false. more reports that there are
// items after maxPages pages. It counts the pages itself and never requests a link from a response.
func list[T any](ctx context.Context, c *Client, path string, query url.Values, maxPages int, visit func(T) bool) (more bool, _ error) {
	return listIn(ctx, c, path, false, query, maxPages, visit)
}

// listIn is list for a collection that may be wrapped in an object, as the checks of a commit are.
func listIn[T any](ctx context.Context, c *Client, path string, wrapped bool, query url.Values, maxPages int, visit func(T) bool) (more bool, _ error) {
	size := "per_page"
	if c.kind == Gitea {
		size = "limit"
	}
	if len(query) > 0 {
		size = query.Encode() + "&" + size
	}
	seen := 0
	for page := 1; page <= maxPages; page++ {
		var items bounded[json.RawMessage]
		out := any(&items)
		if wrapped {
			out = &struct {
				Runs     any `json:"check_runs"`
				Statuses any
			}{&items, &items}
		}
		header, err := c.call(ctx, http.MethodGet, fmt.Sprintf("%s?%s=%d&page=%d", path, size, pageSize, page), nil, out)
		if err != nil {
			return false, err
		}
		for _, raw := range items {
			var item T
			if err := c.decode("GET "+c.apiURL()+path, response{status: http.StatusOK, body: raw}, nil, &item); err != nil {
				return false, err
			}
			if !visit(item) {
				return false, nil
			}
		}
		seen += len(items)
		total, _ := strconv.Atoi(header.Get("X-Total-Count")) // some of Gitea's collections have only this
		linked := header.Get("X-Next-Page") != "" || strings.Contains(strings.Join(header.Values("Link"), ","), `rel="next"`)
		if wrapped && c.kind == Gitea { // the headers of a combined status may count only its own page
			linked = len(items) > 0
		}
		if !linked && (len(items) == 0 || seen >= total) {
			return false, nil
		}
	}
	return true, nil
}
