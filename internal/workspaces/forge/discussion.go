package forge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
)

const (
	maxCommentPages = 50
	maxComments     = 3000
	maxCommentBytes = 6 << 10
	maxBodyBytes    = 16 << 10
)

// Discussion is an issue or a pull request with its comments. All of its text is untrusted.
type Discussion struct {
	URL                 string
	Number              int64
	Title, Body, Author string
	Pull                *PullRequest // nil for an issue
	Threads             []*Thread    // by the time of their last comment
	Checks              []FailedCheck
	Confidential        bool     // the forge shows it only to the project's members
	Gaps                []string // what could not be read

	kind     Kind
	comments int
	byKey    map[string]*Thread
}

// Thread is a comment with its replies.
type Thread struct {
	Path     string // of the file, for comments on the diff
	Line     int    // 0 for the whole file
	Outdated bool   // Line is in an earlier version of the file
	Hunk     string // the end of the diff at Line, if the forge provides it
	Resolved bool
	Comments []Comment
}

// Comment is a comment, or the text of a review.
type Comment struct {
	Author, Body string
	Verdict      string // of a review, such as "requested changes"
	Time         time.Time
	shortened    bool
	node         string // its ID in GitHub's GraphQL API
}

// Read returns the issue or pull request with the number and the type of a link. If the token lacks the
// rights, as one that can only fetch does, it reads what is public.
func (c *Client) Read(ctx context.Context, link Link) (*Discussion, error) {
	d, err := c.read(ctx, link)
	if c.token == "" || !errors.Is(err, fault.ForgeAuthFailed) && !errors.Is(err, fault.ForgeForbidden) {
		return d, err
	}
	anonymous := *c
	anonymous.token = ""
	if public, _ := anonymous.read(ctx, link); public != nil {
		return public, nil
	}
	return nil, err
}

func (c *Client) read(ctx context.Context, link Link) (*Discussion, error) {
	path := fmt.Sprintf("/issues/%d", link.Number)
	if link.Pull {
		path = c.pullPath(link.Number)
	}
	var w struct {
		wirePull
		User, Author wireUser
		PullRequest  *struct{} `json:"pull_request"`
		Confidential bool
		Pipeline     wirePipeline `json:"head_pipeline"`
	}
	if _, err := c.call(ctx, http.MethodGet, path, nil, &w); err != nil {
		return nil, err
	}
	if w.PullRequest != nil && !link.Pull { // GitHub and Gitea serve a pull request as an issue too
		link.Pull = true
		return c.read(ctx, link)
	}
	pr := c.pull(w.wirePull)
	if pr.Number != link.Number {
		return nil, fault.New(fault.ForgeNotFound, "GET %s: the response is about something else; the issue may have moved", c.apiURL()+path)
	}
	d := &Discussion{
		URL: pr.URL, Number: pr.Number, Title: pr.Title, Body: pr.Body, Author: cmp.Or(w.User.Login, w.Author.Username), Pull: pr,
		Confidential: w.Confidential, kind: c.kind, byKey: map[string]*Thread{},
	}
	if !link.Pull {
		d.Pull, d.URL = nil, webURL(c.host, c.path...)+map[Kind]string{GitLab: "/-"}[c.kind]+path
	}
	if err := c.readComments(ctx, d, path); err != nil {
		return nil, err
	}
	if err := c.dropHidden(ctx, d); err != nil {
		return nil, err
	}
	if link.Pull {
		c.readChecks(ctx, d, w.Pipeline)
	}
	for _, t := range d.Threads {
		slices.SortStableFunc(t.Comments, func(a, b Comment) int { return a.Time.Compare(b.Time) })
	}
	slices.SortStableFunc(d.Threads, func(a, b *Thread) int { return a.lastTime().Compare(b.lastTime()) })
	return d, nil
}

func (t *Thread) lastTime() time.Time { return t.Comments[len(t.Comments)-1].Time }

// add appends a comment to the thread with the key, which starts as first. It returns false if d is full.
func (d *Discussion) add(key string, first Thread, m Comment) bool {
	if d.comments++; d.comments > maxComments {
		d.gap(gapNewest)
		return false
	}
	body := visible(m.Body)
	if body == "" && m.Verdict == "" {
		return true
	}
	// The copies release the longer originals.
	m.Author, m.Body, m.shortened = short(m.Author, 100), strings.Clone(fault.Clip(body, maxCommentBytes)), len(body) > maxCommentBytes
	key = short(key, 600)
	t := d.byKey[key]
	if t == nil {
		lines := strings.Split(strings.TrimRight(plain(fault.ClipEnd(first.Hunk, 600)), "\n"), "\n")
		first.Path, first.Hunk = short(first.Path, 500), strings.Join(lines[max(0, len(lines)-4):], "\n")
		t = &first
		d.byKey[key], d.Threads = t, append(d.Threads, t)
	}
	t.Comments, t.Resolved = append(t.Comments, m), t.Resolved || first.Resolved
	return true
}

func short(text string, limit int) string { return strings.Clone(oneLine(fault.Clip(text, limit))) }

const gapNewest = "the discussion is too long, so its newest comments were not read"

func (d *Discussion) gap(what string) {
	if !slices.Contains(d.Gaps, what) {
		d.Gaps = append(d.Gaps, what)
	}
}
