package mockforge

import (
	"net/http"
	"strconv"
	"strings"
)

// Check is a CI job on the newest commit of a pull request.
type Check struct {
	Name, Details string
	Failed        bool
	External      bool // a commit status of another system, and not a check run or a pipeline's job
	AllowFailure  bool // GitLab
}

// checksAt returns the checks of the pull request whose newest commit is sha.
func (r *Repo) checksAt(sha string) []Check {
	for _, p := range r.pulls() {
		if r.tip(p.Head) == sha {
			return p.Checks
		}
	}
	return nil
}

func (k Check) state(failed string) string {
	if k.Failed {
		return failed
	}
	return "success"
}

// githubChecks serves commits/SHA/check-runs and commits/SHA/status.
func (r *Repo) githubChecks(c *call, sha, kind string) {
	if r.options.NoChecks {
		c.refuse(http.StatusForbidden, "Resource not accessible by personal access token")
		return
	}
	var items []object
	for i, k := range r.checksAt(sha) {
		if k.External && kind == "status" {
			items = append(items, object{"context": k.Name, "state": k.state("failure"), "description": orNull(k.Details)})
		} else if !k.External && kind == "check-runs" {
			output := object{"title": nil, "summary": nil, "annotations_count": min(len(k.Details), 1)}
			items = append(items, object{"id": i, "name": k.Name, "status": "completed", "conclusion": k.state("failure"), "output": output})
		}
	}
	field := map[string]string{"status": "statuses", "check-runs": "check_runs"}[kind]
	c.reply(http.StatusOK, object{"total_count": len(items), field: r.s.pageOf(c, items)})
}

// githubAnnotations serves those of a check run of the newest pull request.
func (r *Repo) githubAnnotations(c *call, id int) {
	r.s.page(c, []object{{"path": "a.go", "start_line": 3, "annotation_level": "failure", "message": r.pulls()[0].Checks[id].Details}})
}

// gitlabJobs returns a pipeline's jobs. As on GitLab, they are commit statuses too.
func gitlabJobs(checks []Check, statuses bool, scope string) (jobs []object) {
	for i, k := range checks {
		job := object{"id": i + 1, "name": k.Name, "status": k.state("failed"), "allow_failure": k.AllowFailure}
		if k.External {
			job["description"] = k.Details
		} else if k.Failed && !statuses {
			job["failure_reason"] = "script_failure"
		}
		if (statuses || !k.External) && (scope == "" || scope == job["status"]) {
			jobs = append(jobs, job)
		}
	}
	return jobs
}

// minimized answers the GraphQL query for comments by their node IDs, which are PATH:NUMBER:INDEX.
func (s *Server) minimized(c *call, ids []string) {
	if len(ids) > 100 || s.noGraphQL {
		c.reply(http.StatusOK, object{"errors": []object{{"message": "The query exceeds a limit."}}})
		return
	}
	nodes := make([]object, len(ids))
	for i, id := range ids {
		if parts := strings.Split(id, ":"); len(parts) == 3 {
			number, _ := strconv.Atoi(parts[1])
			index, _ := strconv.Atoi(parts[2])
			nodes[i] = object{"id": id, "isMinimized": s.repos[strings.ToLower(parts[0])].item(number).Comments[index].Hidden}
		}
	}
	c.reply(http.StatusOK, object{"data": object{"nodes": nodes}})
}
