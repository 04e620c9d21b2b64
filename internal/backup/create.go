package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/platform/chunks"
	"github.com/paddock-dev/paddock/internal/platform/clientfile"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
)

// Options say what to back up.
type Options struct {
	Config  *config.Loaded
	Version string
	// Strict makes it an error to leave out a sandbox, a snapshot or a volume of this host.
	Strict bool
}

type creator struct {
	Options
	*writer
	inUse
	manifest Manifest
	pins     map[string]pin // by the name of the manifest
	release  func()         // ends the hold on packs, or is nil
	pool     filePool
	volumes  map[string]*lockedVolume // by ID
	database string                   // the SQLite file
	scratch  string                   // the directory of its copy
}

// Create writes an archive to out. The roles may be running, and out may be slow.
func Create(ctx context.Context, out io.Writer, o Options) (Manifest, error) {
	cfg := o.Config
	secrets := filepath.Join(cfg.DataDir, "secrets")
	if _, err := os.ReadDir(secrets); err != nil {
		return Manifest{}, &fault.Error{
			Code: fault.DataDirUnusable, Message: cfg.DataDir + " is not a Paddock data directory that this user can read", Cause: err,
			Remedy: "run the command as the server's user, with the server's --config or --data-dir",
		}
	}
	w, err := newWriter(ctx, out)
	if err != nil {
		return Manifest{}, err
	}
	c := &creator{Options: o, writer: w, pins: map[string]pin{}, pool: filePool{}, volumes: map[string]*lockedVolume{}, manifest: Manifest{
		Format: format, Version: o.Version, CreatedAt: time.Now().UTC().Truncate(time.Second), DataDir: cfg.DataDir, NodeID: cfg.Cubelet.NodeID, Omitted: []string{},
	}}
	defer c.close()
	// The cubelet may get its ID from a variable that this command does not have.
	if id, err := os.ReadFile(c.local("cubelet/" + config.NodeIDFile)); err == nil && len(id) > 0 {
		c.manifest.NodeID = string(id)
	}
	if s3 := cfg.ArtifactStore.S3; cfg.ArtifactStore.Backend == "s3" {
		c.omit("the artifacts, durable state, Revisions and uploads in the S3 bucket %s: use the bucket's versioning or replication", s3.Bucket)
	}
	if err := c.create(); err != nil {
		return Manifest{}, coded(orFileLimit(err), fault.BackupFailed, "back up "+cfg.DataDir)
	}
	return c.manifest, nil
}

func (c *creator) close() {
	c.keepVolumes(nil)
	c.pool.closeExcept(nil)
	c.unpinDurable()
	_ = os.RemoveAll(c.scratch) // it remains only after an error
}

// create reads the stores after the database, so that every row finds its file, and before the held files, which can wait.
func (c *creator) create() error {
	if err := c.findDatabase(); err != nil {
		return err
	}
	m, err := c.capture()
	if err != nil {
		return err
	}
	evicted, err := c.reportEvicted()
	if err != nil {
		return err
	}
	if err := c.reportGaps(append(m.gaps, evicted...)); err != nil {
		return err
	}
	c.reportExclusions(m)
	c.pool.closeExcept(m.files)
	c.keepVolumes(m.volumes)
	c.manifest.Sandboxes, c.manifest.Snapshots, c.manifest.Volumes = len(m.boxes), m.snapshots, len(c.volumes)
	stopYielding := c.yieldOnDemand()
	defer stopYielding()
	notHeld := func(base string) bool { return stored(base) && m.files[path.Join(artifactsDir, base)].File == nil }
	for _, step := range []func() error{
		func() error { return c.holdDatabase(m) },
		func() error { return c.tree("secrets", c.local("secrets"), complete) },
		c.settings, c.hostQuota,
		func() error { defer stopYielding(); return c.addVolumes() },
		func() error { return c.tree(artifactsDir, c.Config.ArtifactStore.Dir, notHeld) },
		func() error { return c.tree("objects", c.Config.Objects.Dir, complete) },
		c.durable,
		func() error { return c.held(m.files) },
		func() error { return c.addEntries(m.boxes) },
		func() error { return c.json(manifestName, c.manifest) },
		c.finish,
	} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

func (c *creator) reportGaps(gaps []gap) error {
	for _, g := range gaps {
		if c.Strict {
			return &fault.Error{Code: fault.BackupFailed, Message: "the backup would lack " + g.what, Remedy: g.remedy + ", or accept an incomplete backup with --strict=false"}
		}
		c.omit("%s: %s to include it", g.what, g.remedy)
	}
	return nil
}

// reportExclusions lists what no backup has.
func (c *creator) reportExclusions(m *moment) {
	if len(m.throwaway) > 0 {
		c.omit("the running throwaway sandboxes (%s), but not their volumes", summary(m.throwaway))
	}
	dirs := map[string]bool{}
	for _, b := range m.boxes {
		for _, mount := range b.HostMounts {
			dirs[mount.Source] = true
		}
	}
	for _, dir := range slices.Sorted(maps.Keys(dirs)) {
		c.omit("the host's directory %s, which sandboxes mount: back it up yourself", dir)
	}
}

// summary counts IDs, and shows the first ones.
func summary(ids []string) string {
	return fmt.Sprintf("%d: %s", len(ids), fault.ClipEnd(strings.Join(ids, ", "), 300))
}

// addEntries adds the journal of the restored host, on which every sandbox is paused.
func (c *creator) addEntries(boxes []*box) error {
	for _, b := range boxes {
		if b.restarts() {
			c.manifest.WithoutMemory = append(c.manifest.WithoutMemory, b.ID)
		}
		if b.source == copied {
			if err := c.json(path.Join(b.name, b.state.Dir, savedstate.MetadataFile), b.state); err != nil {
				return err
			}
		}
		if err := c.json(path.Join(b.name, journal.EntryFile), b.paused()); err != nil {
			return err
		}
	}
	return nil
}

// complete excludes the temporary files of writes in progress, and the mark of a store's owner, which
// may be ahead of the saved database.
func complete(base string) bool {
	return !slices.ContainsFunc([]string{".put-", ".new-", ".store-id-", blob.OwnerPrefix}, func(prefix string) bool { return strings.HasPrefix(base, prefix) })
}

// stored also excludes the markers of the chunk store's operations in progress.
func stored(base string) bool { return complete(base) && !chunks.IsPending(base) }

func (c *creator) omit(format string, args ...any) {
	c.manifest.Omitted = append(c.manifest.Omitted, fmt.Sprintf(format, args...))
}

// settings adds the configuration, and the certificates, keys and rules that it names.
func (c *creator) settings() error {
	values := c.Config.Explicit()
	c.correctAPIKey(values)
	for _, key := range slices.Sorted(maps.Keys(values)) {
		if file, ok := values[key].(string); ok && namesFile(key) && filepath.IsAbs(file) {
			if err := c.path(filesDir+key, file); err != nil {
				return fmt.Errorf("%s: %w", key, err)
			}
		}
	}
	if file := c.Config.File; file != "" {
		// The units of `paddock install` read variables from the second file.
		if err := errors.Join(c.path(originalDir+"paddock.yaml", file), c.path(originalDir+"paddock.env", filepath.Join(filepath.Dir(file), "paddock.env"))); err != nil {
			return err
		}
	}
	return c.json(settingsName, values)
}

// correctAPIKey replaces an API key from the environment with the server's. Clients use the same
// variable, so it may hold a tenant's key, which a restore would make the operator's.
func (c *creator) correctAPIKey(values map[string]any) {
	const setting = "auth.api_key"
	if !slices.ContainsFunc(c.Config.Settings(), func(s config.Setting) bool { return s.Key == setting && strings.HasPrefix(s.Source, "environment") }) {
		return
	}
	// A machine may have none of these.
	master, _ := clientfile.Master.Read(c.Config.DataDir)
	cloud, _ := clientfile.Cloud.Read(c.Config.DataDir)
	file, _, _ := config.Load(config.LoadOptions{File: c.Config.File})
	generated, _ := textfile.ReadFile(c.local("secrets/api-key"))
	delete(values, setting)
	switch key := cmp.Or(master.APIKey, cloud.APIKey, file.Auth.APIKey.Reveal()); key {
	case "":
		c.omit("the key in PADDOCK_API_KEY, which may be a client's: if this machine's roles use it, set it again after a restore")
	case strings.TrimSpace(string(generated)): // saved with the secrets
	default:
		values[setting] = key
	}
}

// namesFile reports whether a setting names a file of the operator's, as opposed to a program or a directory.
func namesFile(key string) bool {
	return strings.HasSuffix(key, "_file") || slices.Contains([]string{"master.scheduler_config", "templatecenter.egress_ca", "proxy.tls_cert", "proxy.tls_key"}, key)
}

// coded gives err the code unless it has one or is an interruption.
func coded(err error, code *fault.Code, what string) error {
	if fault.Of(err) != fault.Internal {
		return err
	}
	if isFull(err) {
		code = fault.DiskFull
	}
	return fault.Wrap(code, err, "%s", what)
}
