package roleapi

import "github.com/paddock-dev/paddock/client"

// HeaderFileMode has the permission bits of a downloaded file, in octal.
const HeaderFileMode = "X-Paddock-Mode"

// ContentForward is the content type of a full-duplex stream to a sandbox port. The request body goes to
// the port, and the response body comes from it. The end of either body closes that direction; an aborted
// response means that the connection broke.
const ContentForward = "application/x-paddock-forward"

// PlacementFailure is the extra detail of a create that failed because no host was found.
type PlacementFailure struct {
	PlacementSummary PlacementSummary `json:"placing"`
}

// PlacementSummary explains why no host was found: how many hosts each plugin filtered out, and what the
// closest match lacks.
type PlacementSummary struct {
	Considered int            `json:"considered"`
	Dropped    map[string]int `json:"dropped"`
	Nearest    string         `json:"nearest,omitempty"`
}

// ContentExecInput is the content type of a body whose first line, of at most MaxExecLine bytes, is an
// ExecRequest, and whose remainder streams the command's standard input. The response streams concurrently.
// The input closes when the body ends or is interrupted.
const (
	ContentExecInput = "application/x-paddock-exec-input"
	MaxExecLine      = 4 << 20
)

// FakeCreateAnswer is the result of a dry run in CubeSandbox's format. If no host was found, ret and the
// HTTP status give the reason.
type FakeCreateAnswer struct {
	client.Envelope
	HostID string `json:"host_id,omitempty"` // the host's ID
	HostIP string `json:"host_ip,omitempty"` // the host's IP address
	client.Cost
}

// Annotations besides those in package client.
const (
	AnnotationNetID    = "com.netid"
	AnnotationArtifact = "cube.master.rootfs.artifact.id"
	AnnotationSHA256   = "cube.master.rootfs.artifact.sha256"
	AnnotationSize     = "cube.master.rootfs.artifact.size_bytes"
	AnnotationVersion  = "cube.master.appsnapshot.version"
	AnnotationVersion2 = "cube.master.appsnapshot.template.version"
)
