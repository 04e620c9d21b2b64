// Package starter prepares the builds of the starter templates from Debian's packages. It downloads,
// verifies and unpacks the packages; the build runs their scripts in a sandbox that has no network.
package starter

import (
	"context"
	"embed"
	"net/url"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/templates/starter/debian"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// Debian's own mirrors.
const (
	DefaultMirror         = "http://deb.debian.org/debian"
	DefaultSecurityMirror = "http://deb.debian.org/debian-security"
)

// Dockerfile has a stage for each starter.
//
//go:embed files/Dockerfile
var Dockerfile string

//go:embed files/*.sh files/desktop files/docker files/interpreter/*.py files/interpreter/*.js files/interpreter/*.sh files/interpreter/*/*.py
//go:embed files/interpreter/*.R files/interpreter/*.java
var files embed.FS

// Starter is a stage of [Dockerfile]. The others build on the first.
type Starter struct {
	Name   string
	Memory string // of its sandboxes; empty leaves the choice to each create
	Disk   string
	// Capabilities are added to its sandboxes, by driver. A starter that has any runs only under those drivers.
	Capabilities map[string][]string
	packages     []string
}

var starters = []Starter{
	{Name: template.StarterBase, Disk: "2Gi", packages: []string{
		"ca-certificates", "curl", "git", "git-lfs", "iproute2", "make", "netbase", "nodejs", "npm", "passwd", "procps",
		"python3", "python3-pip", "python3-venv", "sudo",
		// Agents run these without checking that they exist.
		"adduser", "bzip2", "file", "jq", "less", "mount", "openssh-client", "patch", "ripgrep", "unzip", "wget", "xz-utils", "zip",
	}},
	{Name: template.StarterInterpreter, Memory: "1Gi", Disk: "2Gi", packages: []string{
		"esbuild", "node-acorn", "python3-ipykernel", "python3-jupyter-client", "python3-matplotlib", "python3-pandas",
		"python3-seaborn", "python3-tornado",
	}},
	{
		Name: template.StarterDocker, Memory: "2Gi", Disk: "8Gi",
		Capabilities: map[string][]string{
			"runsc":   {"CAP_NET_ADMIN", "CAP_NET_RAW", "CAP_SYS_ADMIN"},
			"microvm": {"CAP_NET_ADMIN", "CAP_NET_RAW", "CAP_SYS_ADMIN", "CAP_SYS_PTRACE", "CAP_SYS_RESOURCE"},
		},
		packages: []string{"docker-buildx", "docker-cli", "docker-compose", "docker.io"},
	},
	desktop,
}

// Names returns the names of all starters.
func Names() (names []string) {
	for _, s := range starters {
		names = append(names, s.Name)
	}
	return names
}

// Find returns the starter with a name.
func Find(name string) (Starter, error) {
	for _, s := range starters {
		if s.Name == name {
			return s, nil
		}
	}
	return Starter{}, fault.New(fault.InvalidInput, "there is no starter %.100q; choose %s", name, strings.Join(Names(), " or "))
}

// Set is the packages that one step installs.
type Set struct {
	Name     string // of its directory in the build context
	Packages []*debian.Package
}

// coreSet is what dpkg and apt need to run.
const coreSet = "core"

// Resolve reads the mirrors' indexes and returns the starter's packages. security may be nil.
func (s Starter) Resolve(ctx context.Context, arch string, mirror, security *url.URL) ([]Set, error) {
	keys, err := debian.Keys()
	if err != nil {
		return nil, err
	}
	sources := []debian.Source{{Mirror: mirror, Suite: debian.Suite}}
	if security != nil {
		sources = append(sources, debian.Source{Mirror: security, Suite: debian.Suite + "-security"})
	}
	index, err := debian.Load(ctx, keys, arch, sources...)
	if err != nil {
		return nil, err
	}
	steps := []Starter{{Name: coreSet, packages: append(index.Essential(), "apt", "mawk")}}
	if s.Name != template.StarterBase {
		steps = append(steps, starters[0])
	}
	var sets []Set
	for _, step := range append(steps, s) {
		packages, err := index.Select(step.packages...)
		if err != nil {
			return nil, err
		}
		sets = append(sets, Set{step.Name, packages})
	}
	return sets, nil
}
