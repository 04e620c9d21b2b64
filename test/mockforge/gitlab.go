package mockforge

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"
)

var (
	// GitLab's exemption of code blocks has varied between versions, so the mock has none.
	quickAction = regexp.MustCompile(`(?m)^/[a-zA-Z_]+( .*)?$`)
	draftTitle  = regexp.MustCompile(`(?i)^(\[draft\]|\(draft\)|draft:)`)
)

func (s *Server) serveGitLab(c *call) {
	may := s.rightsOf(cmp.Or(c.Header.Get("Private-Token"), strings.TrimPrefix(c.Header.Get("Authorization"), "Bearer ")))
	rest, ok := strings.CutPrefix(c.URL.EscapedPath(), "/api/v4/projects/")
	path := strings.Split(rest, "/") // a project's path is one element, with its slashes encoded
	name, _ := url.PathUnescape(path[0])
	r, moved := s.repos[strings.ToLower(name)], s.moved[strings.ToLower(name)]
	for _, other := range s.repos {
		if name == strconv.Itoa(other.id) {
			r = other
		}
	}
	route, number := c.route(path[1:])
	switch {
	case s.limited > 0:
		c.w.Header().Set("Retry-After", strconv.Itoa(s.limited))
		c.w.Header().Set("RateLimit-Remaining", "0")
		http.Error(c.w, "Retry later", http.StatusTooManyRequests)
	case !ok:
		c.reply(http.StatusNotFound, object{"error": "404 Not Found"})
	case may == invalid, may == anonymous && (c.Method != http.MethodGet || strings.HasSuffix(route, "/discussions")):
		c.refuse(http.StatusUnauthorized, "401 Unauthorized")
	case may == fetch, may == read && c.Method != http.MethodGet:
		c.reply(http.StatusForbidden, object{"error": "insufficient_scope", "error_description": "The request requires higher privileges than provided by the access token."})
	case moved != nil && c.Method == http.MethodGet:
		path[0] = strconv.Itoa(moved.id)
		http.Redirect(c.w, c.Request, "https://"+s.Host+"/api/v4/projects/"+strings.Join(path, "/")+"?"+c.URL.RawQuery, http.StatusMovedPermanently)
	case moved != nil:
		c.refuse(http.StatusMethodNotAllowed, "Non GET methods are not allowed for moved projects")
	case r == nil, r.options.Private && may == anonymous:
		c.refuse(http.StatusNotFound, "404 Project Not Found")
	case route == "GET":
		c.reply(http.StatusOK, object{"id": r.id, "path_with_namespace": r.path, "default_branch": "main", "merge_requests_template": orNull(r.options.Template)})
	case route == "GET merge_requests":
		s.page(c, r.gitlabPulls(c.URL.Query()))
	case route == "POST merge_requests":
		r.gitlabWrite(c, nil)
	case route == "GET pipelines/N/jobs" && r.item(number) != nil:
		s.page(c, gitlabJobs(r.item(number).Checks, false, c.URL.Query().Get("scope[]")))
	case route == "GET pipelines/N/bridges":
		s.page(c, nil)
	case len(path) == 5 && route == "GET repository/N/"+path[3]+"/statuses":
		s.page(c, gitlabJobs(r.checksAt(path[3]), true, ""))
	case r.item(number) == nil, r.item(number).Confidential && may == anonymous, (path[1] == "issues") != (r.item(number).Head == ""):
		c.refuse(http.StatusNotFound, "404 Not found")
	case route == "GET merge_requests/N", route == "GET issues/N":
		c.reply(http.StatusOK, r.gitlabItem(r.item(number)))
	case route == "PUT merge_requests/N":
		r.gitlabWrite(c, r.item(number))
	case route == "GET merge_requests/N/discussions", route == "GET issues/N/discussions":
		s.page(c, gitlabDiscussions(r.item(number)))
	default:
		c.reply(http.StatusNotFound, object{"error": "404 Not Found"})
	}
}

// gitlabWrite updates p, or creates a merge request if p is nil. GitLab accepts one without commits.
func (r *Repo) gitlabWrite(c *call, p *Item) {
	var in struct {
		Title, Description string
		Source             string `json:"source_branch"`
		Target             string `json:"target_branch"`
	}
	if p != nil {
		in.Title, in.Description, in.Source, in.Target = p.Title, p.Body, p.Head, p.Base
	}
	switch err := json.NewDecoder(c.Body).Decode(&in); {
	case err != nil, c.Header.Get("Content-Type") != "application/json", in.Title == "", in.Source == "", in.Target == "":
		c.reply(http.StatusBadRequest, object{"error": "title, source_branch or target_branch is missing"})
	case utf8.RuneCountInString(in.Title) > 255:
		c.refuse(http.StatusBadRequest, object{"title": []string{"is too long (maximum is 255 characters)"}})
	case len(in.Description) > 1<<20:
		c.refuse(http.StatusBadRequest, object{"description": []string{"is too long (maximum is 1 MiB)"}})
	case p != nil:
		p.setGitLabText(in.Title, in.Description)
		c.reply(http.StatusOK, r.gitlabItem(p))
	case in.Source == in.Target:
		c.refuse(http.StatusUnprocessableEntity, []string{"You can't use same project/branch for source and target"})
	case !r.hasBranch(in.Source), r.s.lags():
		c.refuse(http.StatusBadRequest, object{"source_branch": []string{"does not exist"}})
	case !r.hasBranch(in.Target):
		c.refuse(http.StatusBadRequest, object{"target_branch": []string{"does not exist"}})
	case r.duplicate(in.Source, in.Target) != nil:
		c.refuse(http.StatusConflict, []string{fmt.Sprintf("Another open merge request already exists for this source branch: !%d", r.duplicate(in.Source, in.Target).Number)})
	default:
		p = r.add(Item{Head: in.Source, Base: in.Target})
		p.setGitLabText(in.Title, in.Description)
		r.s.created(c, r.gitlabItem(p))
	}
}

func (p *Item) setGitLabText(title, description string) {
	description = strings.ReplaceAll(description, "\r", "")
	p.Commands = append(p.Commands, quickAction.FindAllString(description, -1)...)
	p.Title, p.Draft, p.Body = title, draftTitle.MatchString(title), strings.TrimRight(quickAction.ReplaceAllString(description, ""), " \n")
}

func (r *Repo) gitlabPulls(query url.Values) (pulls []object) {
	for _, p := range r.pulls() {
		out, state := r.gitlabItem(p), cmp.Or(query.Get("state"), "all")
		if (state == "all" || state == out["state"]) && cmp.Or(query.Get("source_branch"), p.Head) == p.Head {
			pulls = append(pulls, out)
		}
	}
	return pulls
}

func (r *Repo) gitlabItem(item *Item) object {
	out := object{
		"id": 9000 + item.Number, "iid": item.Number, "title": item.Title, "description": orNull(item.Body), "author": object{"username": item.Author},
		"state": strings.Replace(item.State, "open", "opened", 1), "web_url": r.webURL(item), "created_at": timeOf(item.Number),
	}
	if item.Head != "" {
		out["draft"], out["source_branch"], out["target_branch"] = item.Draft, item.Head, item.Base
		out["source_project_id"], out["target_project_id"] = r.sourceID(item), r.id
		out["sha"], out["head_pipeline"] = r.tip(item.Head), nil
	} else {
		out["confidential"] = item.Confidential
	}
	if len(item.Checks) > 0 {
		out["head_pipeline"] = object{"id": item.Number}
	}
	return out
}

func gitlabDiscussions(item *Item) (discussions []object) {
	threads := map[int]object{}
	for i, m := range item.Comments {
		note := object{
			"id": i + 1, "body": m.Body, "author": object{"username": cmp.Or(m.Author, "ghost")}, "created_at": timeOf(i),
			"system": m.System, "internal": m.Internal, "resolvable": m.Path != "",
		}
		if m.Path != "" {
			note["type"], note["resolved"] = "DiffNote", m.Resolved
			note["position"] = object{"position_type": "text", "old_path": m.Path, "new_path": m.Path, "old_line": nil, "new_line": orNull(m.Line)}
		}
		first := cmp.Or(m.ReplyTo, i+1)
		if threads[first] == nil {
			threads[first] = object{"id": fmt.Sprintf("%040x", first)}
			discussions = append(discussions, threads[first])
		}
		notes, _ := threads[first]["notes"].([]object)
		threads[first]["notes"] = append(notes, note)
	}
	return discussions
}
