package forge

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
)

// publicForges are the hosts whose kind is known without a credential.
var publicForges = map[string]Kind{"github.com": GitHub, "gitlab.com": GitLab, "gitea.com": Gitea, "codeberg.org": Gitea}

// pageKinds maps the element before the number in a URL to the only forge that uses it, if any.
var pageKinds = map[string]Kind{"issues": "", "work_items": GitLab, "merge_requests": GitLab, "pull": GitHub, "pulls": Gitea}

// Link identifies an issue or a pull request.
type Link struct {
	Kind       Kind   // empty if the URL does not show it
	Repository string // an https URL that ends in .git
	Number     int64
	Pull       bool
}

// ParseLink parses the URL of the web page of an issue or a pull request, or of one of its tabs or comments.
func ParseLink(address string) (Link, error) {
	const remedy = "pass the https:// URL of an issue or a pull request, such as https://github.com/OWNER/NAME/issues/12"
	u, path, err := splitURL(strings.TrimSpace(address))
	if err != nil {
		return Link{}, &fault.Error{Code: fault.InvalidInput, Message: "the URL to start from is not a valid https:// URL", Remedy: remedy}
	}
	for i := len(path) - 2; i >= 2; i-- {
		kind, known := pageKinds[path[i]]
		number, err := strconv.ParseUint(path[i+1], 10, 31)
		repository := path[:i]
		if path[i-1] == "-" {
			kind, repository = GitLab, path[:i-1]
		}
		if !known || err != nil || number == 0 || len(repository) < 2 || slices.Contains(repository, "-") {
			continue
		}
		host := u.Host
		if name := strings.TrimPrefix(host, "www."); publicForges[name] != "" {
			host = name
		}
		return Link{
			Kind: cmp.Or(publicForges[host], kind), Repository: strings.TrimSuffix(webURL(host, repository...), ".git") + ".git",
			Number: int64(number), Pull: path[i] != "issues" && path[i] != "work_items",
		}, nil
	}
	return Link{}, &fault.Error{Code: fault.InvalidInput, Message: fault.Clip(u.String(), 300) + " is not an issue or a pull request", Remedy: remedy}
}
