package devcontainer

import (
	"archive/tar"
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/buildcontext"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/jsonc"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/compression"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/templates/buildplan"
	"github.com/paddock-dev/paddock/internal/templates/rootfs/source"
)

const (
	maxFeatures     = 64        // with their dependencies; each is a stage of the build
	maxFeatureBytes = 256 << 20 // of all features, both packed and unpacked
	maxMetadata     = 1 << 20   // of all their files featureFile, which stay in memory
	featureFile     = "devcontainer-feature.json"
	featureLayer    = "application/vnd.devcontainers.layer.v1+tar"
	// officialFeatures has the features that old files name without a registry.
	officialFeatures = "ghcr.io/devcontainers/features/"
)

// loopback are the registries that may use plain HTTP.
var loopback = []string{"localhost:*", "127.0.0.1:*", "[::1]:*"}

var (
	registryFeature = regexp.MustCompile(`^([\w.:\[\]-]+(?:/[\w.-]+)+)(?:[:@]([\w.:-]+))?$`)
	shortFeature    = regexp.MustCompile(`^[a-z][a-z0-9-]*$`)
)

// request is a member of "features" or "dependsOn".
type request struct {
	ID      string // as written
	Options map[string]string
}

// featureRef is where a feature is.
type featureRef struct {
	resource string // the directory in the commit, or the name in a registry without its version
	version  string // a tag or a digest
	local    bool
}

func (ref featureRef) String() string {
	switch {
	case ref.local:
		return "./" + ref.resource
	case strings.Contains(ref.version, ":"):
		return ref.resource + "@" + ref.version
	}
	return ref.resource + ":" + ref.version
}

func (r *reader) parseRef(id string) (featureRef, error) {
	if strings.HasPrefix(id, "./") || strings.HasPrefix(id, "../") {
		return featureRef{resource: path.Join(path.Dir(r.Path), id), local: true}, nil
	}
	if shortFeature.MatchString(id) {
		id = officialFeatures + id + ":1"
	}
	match := registryFeature.FindStringSubmatch(id)
	if match == nil || len(id) > 500 {
		return featureRef{}, errors.New("it is neither REGISTRY/NAME[:VERSION] nor a folder that begins with ./")
	}
	if match[2] == "" {
		match[2] = "latest"
	}
	return featureRef{resource: strings.ToLower(match[1]), version: match[2]}, nil
}

// requests reads an object of features. A string stands for the option "version".
func (r *reader) requests(all jsonc.Value) (list []request) {
	members := all.Members()
	for _, v := range members[:min(len(members), 10*maxFeatures)] { // resolve warns of so many
		text, req := string(v.JSON()), request{ID: v.Key, Options: map[string]string{}}
		ok := r.optional(v, func(v jsonc.Value) {
			if v.IsObject() || v.IsArray() {
				for _, option := range v.Members() {
					if option.IsSet() {
						req.Options[option.Key] = r.expand(option.Scalar())
					}
				}
			} else if v.IsSet() && text != "true" {
				req.Options["version"] = r.expand(v.Scalar())
			}
		})
		if ok && text != "false" {
			list = append(list, req)
		}
	}
	return list
}

// featurePackage is the content of a feature, which may be installed with several sets of options.
type featurePackage struct {
	featureRef
	digest   string // of its manifest or Git tree; empty if it was not fetched
	dir      string // in the build context, with its archives
	metadata jsonc.Value

	dependsOn     []request
	installsAfter []string
	names         []string          // by which an order refers to it
	defaults      map[string]string // of its options
	env           []string          // its ENV instructions
}

// feature is a package with options.
type feature struct {
	request
	*featurePackage
	needs []*feature
	err   error // why it cannot be installed
}

// resolver finds features and their dependencies.
type resolver struct {
	*reader
	// dir receives the archives of all features. Without it, nothing is fetched or written, and
	// features in registries seem to have no dependencies.
	dir      string
	locked   map[string]string // digests, by lower-case ID
	packages map[featureRef]*featurePackage
	failures map[featureRef]error
	features []*feature
	bytes    int64 // see maxFeatureBytes
	metadata int   // see maxMetadata
}

// resolve returns the file's features and their dependencies.
func (r *reader) resolve(ctx context.Context, requests []request, locked map[string]string, dir string) []*feature {
	s := &resolver{reader: r, dir: dir, locked: locked, packages: map[featureRef]*featurePackage{}, failures: map[featureRef]error{}}
	for _, req := range requests {
		s.add(ctx, req, true)
	}
	return s.features
}

// add returns the feature of a request, or nil if there are too many.
func (s *resolver) add(ctx context.Context, req request, mayBeLocal bool) *feature {
	f := &feature{request: req, featurePackage: &featurePackage{}}
	ref, err := s.parseRef(req.ID)
	if digest := s.locked[strings.ToLower(req.ID)]; digest != "" && !ref.local {
		ref.version = digest
	}
	switch {
	case err != nil:
	case ref.local && !mayBeLocal:
		err = errors.New("a feature from a registry cannot depend on a folder")
	case s.packages[ref] == nil && s.failures[ref] == nil && len(s.packages)+len(s.failures) < 2*maxFeatures:
		var p *featurePackage
		if p, s.failures[ref] = s.load(ctx, ref); p != nil {
			delete(s.failures, ref)
			s.packages[ref] = p
		}
		fallthrough
	default:
		err = s.failures[ref]
	}
	if p := s.packages[ref]; err == nil && p != nil {
		f.featurePackage = p
		for _, other := range s.features {
			if other.resource == p.resource && other.digest == p.digest && (p.digest != "" || other.version == p.version) && maps.Equal(other.Options, req.Options) {
				return other
			}
		}
	}
	if len(s.features) == maxFeatures || err == nil && s.packages[ref] == nil {
		s.warnf("only %d features are installed, including dependencies", maxFeatures)
		return nil
	}
	f.err, s.features = err, append(s.features, f)
	for _, dependency := range f.dependsOn {
		need := s.add(ctx, dependency, ref.local)
		if need == nil {
			f.err = errors.New("there are too many features")
			break
		}
		f.needs = append(f.needs, need)
	}
	return f
}

func (s *resolver) load(ctx context.Context, ref featureRef) (p *featurePackage, err error) {
	p = &featurePackage{featureRef: ref, dir: fmt.Sprint("package-", len(s.packages)+len(s.failures))}
	if s.dir != "" {
		if err := os.Mkdir(filepath.Join(s.dir, p.dir), 0o755); err != nil {
			return nil, err
		}
	}
	var text []byte
	switch {
	case ref.local:
		text, err = s.copyFolder(ctx, p)
	case s.dir == "":
		return p, nil
	default:
		text, err = s.pull(ctx, p)
	}
	if err == nil {
		err = s.readMetadata(p, text)
	}
	if err != nil {
		if s.dir != "" {
			_ = os.RemoveAll(filepath.Join(s.dir, p.dir)) // all of s.dir is removed later
		}
		return nil, err
	}
	return p, nil
}

func (s *resolver) count(size int64) error {
	if size > maxFeatureBytes-s.bytes {
		return fmt.Errorf("the features have more than %d MiB", maxFeatureBytes>>20)
	}
	s.bytes += size
	return nil
}

// copyFolder packs a local feature, and returns its metadata.
func (s *resolver) copyFolder(ctx context.Context, p *featurePackage) ([]byte, error) {
	text, err := s.files.ReadFile(ctx, path.Join(p.resource, featureFile), jsonc.MaxSize)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("the run's commit has no %s", path.Join(p.resource, featureFile))
	} else if err != nil {
		return nil, err
	}
	tree, err := s.files.Tree(ctx, p.resource)
	if err != nil {
		return nil, err
	}
	defer tree.Close()
	if p.digest = tree.ID; s.dir == "" {
		return text, nil
	}
	files, err := buildcontext.SelectFrom(ctx, tree, nil, []buildplan.Need{{Where: p.resource, Path: "install.sh"}, {Where: p.resource, Path: "."}})
	if err == nil {
		err = s.count(files.PackedBytes())
	}
	if err != nil {
		return nil, err
	}
	for i, archive := range files.Archives() {
		f, err := os.Create(filepath.Join(s.dir, p.dir, fmt.Sprintf("%04d.tar", i)))
		if err != nil {
			return nil, err
		}
		_, err = archive.Write(ctx, f)
		if err := errors.Join(err, f.Close()); err != nil {
			return nil, err
		}
	}
	return text, nil
}

// pull downloads a feature, and returns its metadata. Only the server unpacks it.
func (s *resolver) pull(ctx context.Context, p *featurePackage) ([]byte, error) {
	f, err := os.Create(filepath.Join(s.dir, p.dir, "0.tar"))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	left := max(1, maxFeatureBytes-s.bytes)
	r := source.Request{Reference: p.String(), Limits: source.Limits{Compressed: left}}
	// Only that registry, or any other could send the download to a service on the user's machine.
	if host, _, _ := strings.Cut(p.resource, "/"); config.InsecureRegistry(loopback, host) {
		r.InsecureRegistries = []string{host}
	}
	if p.digest, err = source.PullArtifact(ctx, r, featureLayer, f); err != nil {
		return nil, err
	}
	packed, err := f.Seek(0, io.SeekCurrent)
	if err != nil {
		return nil, err
	}
	text, unpacked, err := scanFeature(io.NewSectionReader(f, 0, packed), left)
	if err != nil {
		return nil, err
	}
	return text, s.count(max(packed, unpacked))
}

// scanFeature returns the metadata in a tar archive, which may be compressed. It stops when the
// unpacked size exceeds limit.
func scanFeature(archive io.Reader, limit int64) (text []byte, size int64, err error) {
	buffered := bufio.NewReader(archive)
	archive = buffered
	if compression.Peek(buffered) == compression.Gzip {
		if archive, err = gzip.NewReader(buffered); err != nil {
			return nil, 0, err
		}
	}
	for files := tar.NewReader(archive); ; {
		h, err := files.Next()
		switch {
		case errors.Is(err, io.EOF) && text == nil:
			return nil, 0, errors.New("its archive has no " + featureFile)
		case errors.Is(err, io.EOF):
			return text, size, nil
		case err != nil:
			return nil, 0, fmt.Errorf("read its archive: %w", err)
		}
		if size += min(h.Size, limit) + int64(512+len(h.Name)+len(h.Linkname)); size > limit {
			return text, size, nil
		}
		if path.Clean("/"+h.Name) == "/"+featureFile {
			if text, err = io.ReadAll(io.LimitReader(files, jsonc.MaxSize+1)); err != nil {
				return nil, 0, err
			}
		}
	}
}

var dockerfileQuoting = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "${containerEnv:", "${")

func (s *resolver) readMetadata(p *featurePackage, text []byte) error {
	if s.metadata += len(text); s.metadata > maxMetadata {
		return fmt.Errorf("the features' metadata exceeds %d MiB", maxMetadata>>20)
	}
	f, err := jsonc.Parse(featureFile, bytes.NewReader(text), fault.DevcontainerInvalid)
	if err != nil {
		return err
	}
	p.metadata, p.names, p.defaults = f.Root, []string{p.resource}, map[string]string{}
	p.dependsOn = s.requests(f.Root.Get("dependsOn"))
	p.installsAfter = s.resources(f.Root.Get("installsAfter"))
	for _, v := range f.Root.Get("legacyIds").Elements() {
		p.names = append(p.names, path.Join(path.Dir(p.resource), strings.ToLower(v.Text())))
	}
	for _, option := range f.Root.Get("options").Members() {
		if v := option.Get("default"); v.IsSet() {
			p.defaults[option.Key] = v.Scalar()
		}
	}
	for _, v := range f.Root.Get("containerEnv").Members() {
		if value := s.expand(v.Scalar()); !shellName.MatchString(v.Key) || strings.ContainsAny(value, "\r\n") {
			v.Failf("a variable needs a plain name, and a value of one line")
		} else if v.IsSet() && !strings.HasPrefix(v.Key, "PADDOCK_") {
			p.env = append(p.env, fmt.Sprintf(`ENV %s="%s"`, v.Key, dockerfileQuoting.Replace(value)))
		}
	}
	return f.Err()
}

// resources returns the features that an array names, without their versions.
func (r *reader) resources(array jsonc.Value) (names []string) {
	for _, v := range array.Elements() {
		if ref, err := r.parseRef(v.Text()); err == nil && !slices.Contains(names, ref.resource) && len(names) < 10*maxFeatures {
			names = append(names, ref.resource)
		}
	}
	return names
}

// readLock returns the digests in the lock file beside the configuration, if there is one.
func (r *reader) readLock(ctx context.Context) map[string]string {
	name, locked := strings.TrimSuffix(r.Path, ".json")+"-lock.json", map[string]string{}
	text, err := r.files.ReadFile(ctx, name, jsonc.MaxSize)
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(bytes.TrimSpace(text)) == 0 {
		return nil
	}
	var f *jsonc.File
	if err == nil {
		f, err = jsonc.Parse(name, bytes.NewReader(text), fault.DevcontainerInvalid)
	}
	if err != nil {
		r.warnf("the lock file is ignored: %s", describe(err))
		return nil
	}
	r.optional(f.Root, func(root jsonc.Value) {
		for _, v := range root.Get("features").Members() {
			if _, digest, ok := strings.Cut(v.Get("resolved").Text(), "@sha256:"); ok {
				locked[strings.ToLower(v.Key)] = "sha256:" + digest
			}
		}
	})
	return locked
}
