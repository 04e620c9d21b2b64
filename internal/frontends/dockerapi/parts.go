package dockerapi

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/recording"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// A volume has one writer, so each container records into a temporary volume, which is called a part.
// After the container's removal, a sandbox merges the part into the recording.
const (
	// mergeTemplate is the operator's, because a container's own image could change the downloads of other tasks.
	mergeTemplate = "base"
	mergeTimeout  = time.Hour
	longMerge     = 30 * time.Second // after which a server that is stopping says what it waits for
	maxPartPrefix = 100              // characters of the recording's name
	minPartBytes  = 16 << 20
)

// mergeScript copies the bodies, and then puts the new index in place, so that no index names a body that is missing.
// The index belongs to the egress proxy's user.
const mergeScript = `set -e
trap 'rm -f /to/.body /to/.index' EXIT
cd /from
for body in *; do
    case $body in *.jsonl | '*') continue ;; esac
    cmp -s "$body" "/to/$body" || { cp "$body" /to/.body; chmod 644 /to/.body; mv /to/.body "/to/$body"; }
done
chmod 644 /to/.index
chown 65534 /to/.index
sync /to/.index
mv /to/.index "/to/$1"
`

// createPart creates a volume of the size of the recording or of a container's disk, whichever is smaller.
// It returns the name with an error too, because only the response may have been lost.
func (s *Server) createPart(ctx context.Context) (name string, _ error) {
	disk, err := sandbox.Bytes(cmp.Or(s.Disk, DefaultDisk), "Gi")
	if err != nil {
		return "", err
	}
	name = fmt.Sprintf("%.*s.part-%s", maxPartPrefix, s.Recording.Name, randomID()[:12])
	req := client.VolumeCreateRequest{Name: name, SizeBytes: min(s.recordingBytes, max(disk, minPartBytes))}
	_, err = retry(ctx, max(patience, s.Wait), func() (*client.NamedVolume, error) { return s.API.CreateVolume(ctx, req) }, fault.QuotaExceeded)
	return name, err
}

// deletePart does nothing if the name is empty.
func (s *Server) deletePart(name string) {
	if name == "" {
		return
	}
	ctx := context.WithoutCancel(s.ctx)
	_, err := retry(ctx, revokeTimeout, func() (struct{}, error) { return struct{}{}, s.API.DeleteVolume(ctx, name) }, fault.VolumeInUse)
	if err != nil && !errors.Is(err, fault.VolumeNotFound) {
		s.Warn("a temporary volume may remain, so run `paddock volume delete " + name + "`: " + err.Error())
	}
}

// merge adds the downloads in a part to its task in the recording. It can be repeated.
func (s *Server) merge(ctx context.Context, part, task string) error {
	deadline := time.Now().Add(max(patience, s.Wait)) // It includes the wait for earlier merges, so that their waits do not add up.
	s.merging.Lock()
	defer s.merging.Unlock()
	// Another program may be writing to the recording.
	_, err := retry(ctx, time.Until(deadline), func() (struct{}, error) { return struct{}{}, s.tryMerge(ctx, part, task) }, fault.VolumeInUse)
	return err
}

func (s *Server) tryMerge(ctx context.Context, part, task string) error {
	requestID := "docker-merge-" + randomID()[:32]
	defer s.revoke(ctx, requestID)
	created, err := s.API.CreateSandbox(ctx, client.SandboxCreateRequest{
		RequestID: requestID, TemplateID: mergeTemplate, Driver: s.Driver, Timeout: new(client.Seconds(lifetime)), Throwaway: true, Wait: client.Seconds(s.Wait),
		Containers: []client.Container{{NoStart: true}},
		Network:    &client.NetworkConfig{AllowInternetAccess: new(false), AllowPublicTraffic: new(false)},
		// The part is read-only, so that the two volumes can be on different hosts.
		NamedVolumes: []client.NamedVolumeMount{{Name: part, Path: "/from", ReadOnly: true}, {Name: s.Recording.Name, Path: "/to"}},
	})
	if err != nil {
		return err
	}
	files, name := s.API.FilesAs("root"), task+recording.IndexSuffix
	var index mergedIndex
	for _, dir := range []string{"/from/", "/to/"} {
		file, sender := io.Pipe()
		go func() { sender.CloseWithError(files.ReadFile(ctx, created.SandboxID, dir+name, sender)) }()
		err := index.add(file)
		_ = file.Close()                                           // it never fails
		if dir == "/to/" && errors.Is(err, recording.ErrDamaged) { // Recording a task again is the way to repair it.
			s.Warn("the index of the recorded task " + task + " is damaged, so its entries after the damage are dropped")
		} else if err != nil && !errors.Is(err, fault.FileNotFound) {
			return err
		}
	}
	if len(index.keys) > recording.MaxEntries || index.lines.Len() > recording.MaxIndexBytes {
		return fmt.Errorf("the task %s would have too many entries", task)
	}
	if _, err := files.WriteFile(ctx, created.SandboxID, "/to/.index", bytes.NewReader(index.lines.Bytes())); err != nil {
		return err
	}
	var stderr strings.Builder
	exit, err := s.API.Exec(ctx, client.ExecRequest{
		SandboxID: created.SandboxID, Command: []string{"/bin/sh", "-c", mergeScript, "sh", name}, User: "root", TimeoutMS: mergeTimeout.Milliseconds(),
	}, nil, &stderr)
	if err == nil && exit.Code != 0 {
		err = fmt.Errorf("%.500s; if the recording's volume is full, create a larger one and record again", strings.TrimSpace(stderr.String()))
	}
	return err
}

// mergedIndex has the first entry of each request in the indexes that were added to it.
type mergedIndex struct {
	keys  map[recording.Key]bool
	lines bytes.Buffer
}

func (m *mergedIndex) add(index io.Reader) error {
	if m.keys == nil {
		m.keys = map[recording.Key]bool{}
	}
	_, err := recording.Scan(index, func(e recording.Entry, _ int64, _ int) {
		if line, valid := e.Line(); valid && !m.keys[e.Key] {
			m.keys[e.Key] = true
			m.lines.Write(line)
		}
	})
	return err
}
