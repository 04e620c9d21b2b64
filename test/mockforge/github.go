package mockforge

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

func (s *Server) serveGitHub(c *call) {
	scheme, token, _ := strings.Cut(c.Header.Get("Authorization"), " ")
	may, path := s.rightsOf(token), strings.Split(strings.TrimPrefix(c.URL.Path, "/api/v3/"), "/")
	now := time.Now()
	c.w.Header().Set("Date", now.UTC().Format(http.TimeFormat))
	c.w.Header().Set("X-RateLimit-Remaining", "4999")
	c.w.Header().Set("X-RateLimit-Reset", strconv.FormatInt(now.Unix()+int64(cmp.Or(s.limited, 3600)), 10))
	switch {
	case c.UserAgent() == "":
		c.refuse(http.StatusForbidden, "Please make sure your request has a User-Agent header")
	case s.serveApp(c, path):
	case may == invalid, scheme != "" && scheme != "Bearer" && scheme != "token":
		c.refuse(http.StatusUnauthorized, "Bad credentials")
	case s.limited > 0:
		c.w.Header().Set("X-RateLimit-Remaining", "0")
		c.refuse(http.StatusForbidden, "API rate limit exceeded for user ID 1.")
	case may == anonymous && c.Method != http.MethodGet:
		c.refuse(http.StatusUnauthorized, "Requires authentication")
	case c.Method+" "+c.URL.Path == "POST /api/graphql":
		s.graphQL(c)
	case len(path) < 3 || path[0] != "repos":
		c.refuse(http.StatusNotFound, "Not Found")
	default:
		s.serveGitHubRepo(c, may, strings.ToLower(path[1]+"/"+path[2]), path[3:])
	}
}

func (s *Server) serveGitHubRepo(c *call, may rights, name string, path []string) {
	r := s.repos[name]
	route, number := c.route(path)
	_, token, _ := strings.Cut(c.Header.Get("Authorization"), " ")
	if scope := s.appScopes[token]; r != nil && len(scope) > 0 && !slices.Contains(scope, r.id) {
		may = anonymous
	}
	switch {
	case s.moved[name] != nil:
		status := http.StatusTemporaryRedirect
		if c.Method == http.MethodGet {
			status = http.StatusMovedPermanently
		}
		target := strings.Join(append([]string{"/api/v3/repos", s.moved[name].path}, path...), "/")
		c.w.Header().Set("Location", "https://"+s.Host+target+"?"+c.URL.RawQuery)
		c.refuse(status, "Moved Permanently")
	case r == nil, r.options.Private && may == anonymous:
		c.refuse(http.StatusNotFound, "Not Found")
	case route == "GET":
		c.reply(http.StatusOK, r.githubRepo(r.id))
	case c.Method != http.MethodGet && may < write, r.options.Private && may < read:
		c.refuse(http.StatusForbidden, "Resource not accessible by personal access token")
	case route == "GET pulls":
		s.page(c, r.githubPulls(cmp.Or(c.URL.Query().Get("state"), "open"), c.URL.Query().Get("head")))
	case route == "POST pulls":
		r.githubCreate(c)
	case route == "GET commits/N/check-runs", route == "GET commits/N/status":
		r.githubChecks(c, path[1], path[2])
	case route == "GET check-runs/N/annotations":
		r.githubAnnotations(c, number)
	case r.item(number) == nil, path[0] == "pulls" && r.item(number).Head == "":
		c.refuse(http.StatusNotFound, "Not Found")
	default:
		r.githubItem(c, route, r.item(number))
	}
}

func (r *Repo) githubItem(c *call, route string, item *Item) {
	switch route {
	case "GET pulls/N":
		c.reply(http.StatusOK, r.githubPull(item))
	case "GET issues/N":
		c.reply(http.StatusOK, r.githubIssue(item))
	case "PATCH pulls/N":
		in := struct{ Title, Body string }{item.Title, item.Body}
		if decodeGitHub(c, &in) && validGitHubText(c, in.Title, in.Body) {
			item.Title, item.Body = in.Title, in.Body
			c.reply(http.StatusOK, r.githubPull(item))
		}
	case "GET issues/N/comments":
		r.s.page(c, r.githubComments(item, func(m Comment) bool { return m.Path == "" && m.Review == "" }))
	case "GET pulls/N/reviews":
		r.s.page(c, r.githubComments(item, func(m Comment) bool { return m.Review != "" }))
	case "GET pulls/N/comments":
		r.s.page(c, r.githubComments(item, func(m Comment) bool { return m.Path != "" }))
	default:
		c.refuse(http.StatusNotFound, "Not Found")
	}
}

func decodeGitHub(c *call, in any) bool {
	err := json.NewDecoder(c.Body).Decode(in)
	if err != nil {
		c.refuse(http.StatusBadRequest, "Problems parsing JSON")
	}
	return err == nil
}

func validationFailed(c *call, detail object) {
	detail["resource"] = "PullRequest"
	c.reply(http.StatusUnprocessableEntity, object{"message": "Validation Failed", "errors": []object{detail}})
}

func validGitHubText(c *call, title, body string) bool {
	switch {
	case strings.TrimSpace(title) == "":
		validationFailed(c, object{"code": "missing_field", "field": "title"})
	case utf8.RuneCountInString(title) > 256:
		validationFailed(c, object{"code": "custom", "field": "title", "message": "title is too long (maximum is 256 characters)"})
	case utf8.RuneCountInString(body) > 65536:
		validationFailed(c, object{"code": "custom", "field": "body", "message": "body is too long (maximum is 65536 characters)"})
	default:
		return true
	}
	return false
}

func (r *Repo) githubCreate(c *call) {
	var in struct {
		Title, Body, Head, Base string
		Draft                   bool
	}
	if !decodeGitHub(c, &in) || !validGitHubText(c, in.Title, in.Body) {
		return
	}
	custom := func(format string, args ...any) {
		validationFailed(c, object{"code": "custom", "message": fmt.Sprintf(format, args...)})
	}
	switch head := strings.TrimPrefix(in.Head, r.owner()+":"); {
	case !r.hasBranch(in.Base):
		validationFailed(c, object{"code": "invalid", "field": "base"})
	case !r.hasBranch(head), r.s.lags():
		validationFailed(c, object{"code": "invalid", "field": "head"})
	case r.duplicate(head, in.Base) != nil:
		custom("A pull request already exists for %s:%s.", r.owner(), head)
	case r.gitSucceeds("merge-base", "--is-ancestor", "refs/heads/"+head, "refs/heads/"+in.Base):
		custom("No commits between %s and %s", in.Base, head)
	case !r.gitSucceeds("merge-base", "refs/heads/"+head, "refs/heads/"+in.Base):
		custom("The %s branch has no history in common with %s", head, in.Base)
	case in.Draft && r.options.NoDrafts:
		custom("Draft pull requests are not supported in this repository.")
	default:
		r.s.created(c, r.githubPull(r.add(Item{Title: in.Title, Body: in.Body, Head: head, Base: in.Base, Draft: in.Draft})))
	}
}

func (r *Repo) owner() string { return strings.Split(r.path, "/")[0] }

// githubPulls filters by head only in the form OWNER:BRANCH, and ignores any other, as GitHub does.
func (r *Repo) githubPulls(state, head string) (pulls []object) {
	owner, branch, filtered := strings.Cut(head, ":")
	for _, p := range r.pulls() {
		if (state == "all" || (state == "open") == (p.State == "open")) && (!filtered || strings.EqualFold(owner, r.owner()) && !p.Fork && p.Head == branch) {
			pulls = append(pulls, r.githubPull(p))
		}
	}
	return pulls
}

func (r *Repo) githubRepo(id int) object {
	return object{"id": id, "full_name": r.path, "default_branch": "main", "private": r.options.Private, "owner": object{"login": r.owner()}}
}

func (r *Repo) githubIssue(item *Item) object {
	out := object{
		"id": 9000 + item.Number, "number": item.Number, "title": item.Title, "body": orNull(item.Body), "user": object{"login": item.Author},
		"state": strings.Replace(item.State, "merged", "closed", 1), "html_url": r.webURL(item), "created_at": timeOf(item.Number),
	}
	if item.Head != "" {
		out["pull_request"] = object{"html_url": r.webURL(item)}
	}
	return out
}

func (r *Repo) githubPull(p *Item) object {
	out := r.githubIssue(p)
	delete(out, "pull_request")
	out["draft"], out["merged_at"] = p.Draft, nil
	out["head"] = object{"ref": p.Head, "sha": r.tip(p.Head), "label": r.owner() + ":" + p.Head, "repo": r.githubRepo(r.sourceID(p))}
	out["base"] = object{"ref": p.Base, "label": r.owner() + ":" + p.Base, "repo": r.githubRepo(r.id)}
	if p.State == "merged" {
		out["merged_at"] = timeOf(p.Number + 1)
	}
	return out
}

func timeOf(n int) time.Time { return time.Date(2025, 1, 1, 0, n, 0, 0, time.UTC) }

func (r *Repo) githubComments(item *Item, keep func(Comment) bool) (comments []object) {
	for i, m := range item.Comments {
		out := object{"id": i + 1, "node_id": fmt.Sprintf("%s:%d:%d", r.path, item.Number, i), "body": m.Body, "user": nil}
		if m.Author != "" { // else the account was deleted
			out["user"] = object{"login": m.Author}
		}
		switch {
		case !keep(m):
			continue
		case m.Review == "PENDING":
			out["state"] = m.Review
		case m.Review != "":
			out["state"], out["submitted_at"] = m.Review, timeOf(i)
		default:
			out["created_at"] = timeOf(i)
		}
		if m.Path != "" {
			out["path"], out["line"], out["original_line"], out["side"] = m.Path, orNull(m.Line), orNull(m.Line), "RIGHT"
			out["diff_hunk"] = fmt.Sprintf("@@ -0,0 +%d @@\n+line %[1]d of %s", m.Line, m.Path)
		}
		if m.Outdated {
			out["line"] = nil
		}
		if m.ReplyTo > 0 {
			out["in_reply_to_id"] = m.ReplyTo
		}
		comments = append(comments, out)
	}
	return comments
}

// graphQL answers the two queries that Paddock needs. Its errors have status 200.
func (s *Server) graphQL(c *call) {
	var in struct {
		Query     string
		Variables struct {
			Owner, Name, After string
			Number             int
			IDs                []string
		}
	}
	if !decodeGitHub(c, &in) {
		return
	}
	v := in.Variables
	if strings.Contains(in.Query, "... on Minimizable { isMinimized }") {
		s.minimized(c, v.IDs)
		return
	}
	r := s.repos[strings.ToLower(v.Owner+"/"+v.Name)]
	if r == nil || r.item(v.Number) == nil || !strings.Contains(in.Query, "reviewThreads(first: 100,") {
		c.reply(http.StatusOK, object{"data": object{"repository": nil}, "errors": []object{{"type": "NOT_FOUND", "message": "Could not resolve the query."}}})
		return
	}
	var threads []object
	for i, m := range r.item(v.Number).Comments {
		if m.Path != "" && m.ReplyTo == 0 {
			threads = append(threads, object{"isResolved": m.Resolved, "comments": object{"nodes": []object{{"fullDatabaseId": strconv.Itoa(i + 1)}}}})
		}
	}
	start, _ := strconv.Atoi(v.After)
	end := min(start+100, len(threads))
	page := object{"nodes": threads[min(start, end):end], "pageInfo": object{"hasNextPage": end < len(threads), "endCursor": strconv.Itoa(end)}}
	c.reply(http.StatusOK, object{"data": object{"repository": object{"pullRequest": object{"reviewThreads": page}}}})
}
