package images_test

import (
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/templates/artifact"
)

type notedManifest struct {
	artifact.Manifest
	CRCs []uint32 `json:"crcs,omitempty"`
}

func TestLocalChunksWithAnOldOrDamagedManifest(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*notedManifest)
		copied bool
	}{
		"intact":       {func(*notedManifest) {}, true},
		"of 0.3.0":     {func(m *notedManifest) { m.CRCs = nil }, true},
		"too few CRCs": {func(m *notedManifest) { m.CRCs = m.CRCs[:1] }, true},
		"wrong CRCs":   {func(m *notedManifest) { clear(m.CRCs) }, true},
		"swapped sums": {func(m *notedManifest) { m.Chunks[0], m.Chunks[1] = m.Chunks[1], m.Chunks[0] }, false},
	} {
		t.Run(name, func(t *testing.T) {
			image, h := testImage(1, 40), newTestHost(t, t.TempDir())
			download := func(id string) (m notedManifest, path string, served int64) {
				o := newOrigin(t, image)
				r := o.request(id)
				r.ManifestSha256 = sumOf(o.manifest) // so that only the chunks are verified
				_, err := h.ensure(r)
				check(t, err)
				h.assertImage(id, image)
				path = strings.TrimSuffix(h.Path(id), ".ext4") + ".chunks"
				b, err := os.ReadFile(path)
				check(t, err)
				check(t, json.Unmarshal(b, &m))
				return m, path, o.served()
			}
			first, path, _ := download(id)
			want := slices.Clone(first.CRCs)
			c.change(&first)
			b, err := json.Marshal(first)
			check(t, err)
			check(t, os.WriteFile(path, b, 0o600))
			if second, _, served := download(otherID); (served == 0) != c.copied || len(want) == 0 || !slices.Equal(second.CRCs, want) {
				t.Errorf("%d bytes were downloaded; the CRCs are %v, want %v", served, second.CRCs, want)
			}
		})
	}
}
