package backup

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/platform/chunks"
	"github.com/paddock-dev/paddock/internal/platform/secrets"
)

func TestPackedCopies(t *testing.T) {
	from, to, ctx := t.TempDir(), t.TempDir(), t.Context()
	o := options(t, newDir(t, "secrets/api-key"), "PADDOCK_STATE_DIR="+from)
	c := &creator{Options: o, writer: &writer{ctx: ctx}, pins: map[string]pin{}}
	key, err := secrets.Derive("key", "test")
	check(t, err)
	store, data := c.packStore(), []byte("data")
	index, err := chunks.Index(nil).AppendData(ctx, bytes.NewReader(data), 0, 4, sha256.Sum256)
	check(t, err)
	put := func(name string) {
		_, err := store.PutPacked(ctx, chunks.Keys{key}, chunks.Packed{Sealed: chunks.Sealed{Name: name, Index: index}}, nil, chunks.Source{Fetch: func(int) ([]byte, error) { return data, nil }})
		check(t, err)
	}
	put("copy-1")
	put("copy-2")
	before := list(t, from)
	m, err := restore(t, archiveOf(t, o), to)
	check(t, err)
	if saved, left := list(t, filepath.Join(to, durableDir)), list(t, from); m.DurableCopies != 2 || !slices.Equal(saved, before) || !slices.Equal(left, before) {
		t.Errorf("%+v: saved %q and left %q, want %q", m, saved, left, before)
	}

	check(t, errors.Join(c.pinDurable(), store.RemoveSealed(ctx, "copy-1", false), store.RemoveSealed(ctx, "copy-2", false)))
	for want := range 2 {
		if got, err := store.CollectSealed(ctx, false); err != nil || got.Chunks != want {
			t.Errorf("collected %d chunks, want %d: %v", got.Chunks, want, err)
		}
		c.unpinDurable()
	}

	put("copy-3")
	packs, err := filepath.Glob(filepath.Join(from, "packs", "data", "*", "*.pack"))
	check(t, errors.Join(err, os.Truncate(packs[0], 1)))
	if m, err := Create(ctx, io.Discard, o); err != nil || m.DurableCopies != 0 || !strings.Contains(strings.Join(m.Omitted, "\n"), "a part of the durable copy copy-3") {
		t.Errorf("%+v, %v", m, err)
	}
}
