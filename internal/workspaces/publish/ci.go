package publish

import (
	"path"
	"slices"
	"strings"
)

// The places of CI configuration, in lowercase.
var (
	// ciDirectories are below the repository's root.
	ciDirectories = []string{
		".github/workflows", ".github/actions", ".gitea/workflows", ".gitea/actions", ".forgejo/workflows", ".forgejo/actions",
		".gitlab/ci", ".gitlab-ci", ".circleci", ".buildkite", ".woodpecker", ".tekton", ".teamcity", ".semaphore",
		".azure-pipelines", ".azuredevops", ".builds", ".ci", "zuul.d", ".zuul.d",
	}
	// ciFiles are patterns for file names in any directory. YAML files are listed with .yml.
	ciFiles = []string{
		"*.gitlab-ci.yml", "action.yml", "jenkinsfile*", "*.jenkinsfile", "azure-pipelines*.yml", "bitbucket-pipelines.yml",
		".travis.yml", ".drone.*", ".woodpecker.yml", ".cirrus.*", "appveyor.yml", ".appveyor.yml", "cloudbuild.*", "buildspec*.yml",
		"buildkite.yml", ".build.yml", "zuul.yml", ".zuul.yml", "codemagic.yml", "bitrise.yml",
	}
)

// isCIConfiguration reports whether a well-known CI system reads its jobs from a path. A file in
// the place of one of the directories, or of one above them, counts as well: it could be a link.
func isCIConfiguration(file string) bool {
	file = strings.ToLower(file)
	name := path.Base(file)
	if stem, ok := strings.CutSuffix(name, ".yaml"); ok {
		name = stem + ".yml"
	}
	return slices.ContainsFunc(ciDirectories, func(dir string) bool {
		return strings.HasPrefix(file+"/", dir+"/") || strings.HasPrefix(dir, file+"/")
	}) || slices.ContainsFunc(ciFiles, func(pattern string) bool {
		matched, _ := path.Match(pattern, name) // the patterns are valid
		return matched
	})
}
