package source

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"strings"

	"github.com/Masterminds/semver/v3"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

// Latest selects the version of an agent that its makers have tagged as the newest.
const Latest = "latest"

const maxListing = 64 << 20 // bytes of the registry's list of a package's versions

var (
	packageName = lazyregexp.New(`^(@[a-z0-9][\w.-]*/)?[a-z0-9][\w.-]*$`)
	sha512Sum   = lazyregexp.New(`^sha512-[A-Za-z0-9+/]{86}==$`)
)

// release is one version of an npm package.
type release struct {
	Tarball
	dependencies map[string]string // version ranges by package
}

// catalog returns the release of a package that matches a version, a range or [Latest].
type catalog func(name, want string) (release, error)

// pinned is the catalog of [pins], in which the only release of a package is its latest.
func pinned(name, want string) (release, error) {
	var all []release
	for _, r := range pins {
		if r.Name == name {
			all = append(all, r)
		}
	}
	if want == Latest {
		want = "*"
	}
	return newest(all, name, want)
}

// newest returns the release with exactly that version, or else the highest one in that range.
func newest(all []release, name, want string) (found release, _ error) {
	var highest *semver.Version
	allowed, badRange := semver.NewConstraint(want)
	for _, r := range all {
		v, err := semver.StrictNewVersion(r.Version)
		switch {
		case err != nil:
		case r.Version == want:
			return r, nil
		case badRange == nil && allowed.Check(v) && (highest == nil || v.GreaterThan(highest)):
			found, highest = r, v
		}
	}
	if highest == nil {
		return found, &fault.Error{
			Code: fault.NotFound, Message: "the npm package " + name + " has no version " + fault.Clip(want, 64),
			Remedy: "choose one from `npm view " + name + " versions`, or leave out --version",
		}
	}
	return found, nil
}

// listing is the registry's abbreviated metadata of a package.
type listing struct {
	Tags     map[string]string `json:"dist-tags"`
	Versions map[string]struct {
		Dependencies map[string]string
		Dist         struct{ Integrity string }
	}
}

// registryCatalog returns the catalog of the user's npm registry, whose checksums it trusts.
func registryCatalog(ctx context.Context) catalog {
	listings := map[string]*listing{}
	return func(name, want string) (_ release, err error) {
		if listings[name] == nil {
			if listings[name], err = fetchListing(ctx, name); err != nil {
				return release{}, err
			}
		}
		var all []release
		for version, v := range listings[name].Versions {
			all = append(all, release{Tarball{name, version, v.Dist.Integrity}, v.Dependencies})
		}
		if tagged, ok := listings[name].Tags[want]; ok {
			want = tagged
		}
		r, err := newest(all, name, want)
		if err == nil && !sha512Sum.MatchString(r.Integrity) {
			err = fault.New(fault.AgentDownloadFailed, "the registry has no SHA-512 checksum of %s %s", name, r.Version)
		}
		return r, err
	}
}

func fetchListing(ctx context.Context, name string) (*listing, error) {
	if !packageName.MatchString(name) {
		return nil, fault.New(fault.AgentDownloadFailed, "%.100q is not the name of an npm package", name)
	}
	registry, token, err := readNPMConfig().registry(name)
	if err != nil {
		return nil, err
	}
	from := registry.JoinPath(strings.Replace(name, "/", "%2f", 1))
	var text bytes.Buffer
	var l listing
	if err = get(ctx, from, token, "application/vnd.npm.install-v1+json, application/json", &text, maxListing); err == nil {
		// Some old versions have fields of other types.
		if err = json.Unmarshal(text.Bytes(), &l); err == nil || errors.As(err, new(*json.UnmarshalTypeError)) {
			return &l, nil
		}
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	return nil, fault.Wrap(fault.AgentDownloadFailed, err, "list the versions of %s at %s", name, from.Host)
}
