package templatecenter_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/store"
)

// agent returns body after an ELF header for this architecture.
func agent(body string) string {
	b := make([]byte, 64)
	copy(b, "\x7fELF\x02\x01\x01")
	binary.LittleEndian.PutUint16(b[16:], 2)
	binary.LittleEndian.PutUint16(b[18:], map[string]uint16{"amd64": 62, "arm64": 183}[runtime.GOARCH])
	binary.LittleEndian.PutUint32(b[20:], 1)
	binary.LittleEndian.PutUint16(b[52:], 64)
	return string(b) + body
}

func withAgent(sha string) func(*client.FromImageRequest) {
	return func(q *client.FromImageRequest) { q.EnvdSHA256 = sha }
}

// An uploaded agent replaces the default one, and changes the artifact ID and the spec fingerprint.
func TestCustomGuestAgent(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, db *store.Store) {
		r := newRig(t, db, nil)
		ref := r.image("app", "1")
		usual := r.mustBuild(ref)
		program := agent("a custom agent")
		sum := sha256.Sum256([]byte(program))
		b := r.job(ref, withAgent(hex.EncodeToString(sum[:])))
		wrong := b
		wrong.EnvdData = []byte(agent("another"))
		if err := r.client.Build(t.Context(), wrong); !errors.Is(err, fault.InvalidInput) {
			t.Errorf("mismatched agent: %v", err)
		}
		if err := r.client.Build(t.Context(), b); !errors.Is(err, fault.InvalidInput) {
			t.Errorf("no agent: %v", err)
		}
		b.EnvdData = []byte(program)
		r.submit(b)
		out := r.master.outcome(b.JobID)
		if out.Status != client.StatusBuilt || out.ContentKey == usual.ContentKey || out.SpecFingerprint == usual.SpecFingerprint || out.ArtifactID == usual.ArtifactID {
			t.Fatalf("outcome %+v, with the default agent %+v", out, usual)
		}
		if !bytes.Contains(r.fetch(out.ArtifactID), []byte("a custom agent")) {
			t.Error("the image lacks the agent")
		}
		if left, err := filepath.Glob(filepath.Join(r.deps.Config.TemplateCenter.WorkDir, "envd-*")); err != nil || len(left) > 0 || r.center.CredentialCount() != 0 {
			t.Errorf("left: %v %v", left, err)
		}
	})
}
