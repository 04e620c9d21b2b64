package server

import (
	"cmp"
	"net"
	"net/http"

	"github.com/paddock-dev/paddock/internal/artifact"
	"github.com/paddock-dev/paddock/internal/core"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/datadir"
)

// openObjects gives s its store of Revisions and uploads: S3, or a directory whose grants mux
// serves on web.
func (p *process) openObjects(s *core.Store, mux *http.ServeMux, web net.Listener) error {
	c := p.cfg.Objects
	s.Files = core.Files{MaxUpload: int64(c.MaxUploadMiB) << 20, UploadGrace: c.UploadGrace}
	if p.cfg.ArtifactStore.Backend == "s3" {
		bucket, err := artifact.NewS3(p.cfg.ArtifactStore.S3)
		s.Objects, s.Files.Store, s.Files.KeepPluginRuns = bucket, bucket, true
		return err
	}
	key, err := (&datadir.Dir{Path: p.cfg.DataDir}).ObjectSigningKey()
	if err != nil {
		return err
	}
	dir, err := artifact.OpenObjectDir(artifact.ObjectDirOptions{
		Path: c.Dir, URL: cmp.Or(c.URL, p.cfg.TLS.URL(web.Addr().String())), SigningKey: key, MaxBytes: int64(c.MaxRevisionMiB) << 20,
	})
	if err != nil {
		return err
	}
	s.Objects, s.Files.Store = dir, dir
	s.DeliverOnDemand = !c.DeliverAll && p.cfg.Controller.Lease != config.LeaseAlways
	mux.Handle("GET "+artifact.GrantPath, dir)
	mux.Handle("PUT "+artifact.GrantPath, dir)
	return nil
}
