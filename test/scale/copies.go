package scale

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"

	"google.golang.org/protobuf/proto"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/keyring"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/masterkey"
	"github.com/paddock-dev/paddock/internal/master/transfer"
	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/platform/chunks"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/secrets"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/secretdb"
)

// sealingPurpose is part of the stored format.
const sealingPurpose = "saved state"

// manifestWriter takes the references and the manifest of an upload and stops it there, which skips the protocol that would take
// minutes for so many copies.
type manifestWriter struct {
	blob.Store
	dir string
}

var errWritten = errors.New("the manifest is written")

func (w manifestWriter) Set(_ context.Context, key string, content []byte) error {
	path := filepath.Join(w.dir, key)
	switch filepath.Ext(key) {
	case ".refs":
		return errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, content, 0o600))
	case chunks.ManifestSuffix:
		return cmp.Or(os.WriteFile(path, content, 0o600), errWritten)
	}
	return nil
}

func (manifestWriter) Sync(...string) error { return nil }

func (manifestWriter) List(context.Context, string, func(string, blob.Info) error) error { return nil }

func (manifestWriter) Remove(context.Context, string) error { return nil }

// writeCopies stores an intact copy, without data, for each sleeping sandbox.
func (in *Installation) writeCopies(ctx context.Context, dir string) error {
	ring, err := keyring.New(EncryptionKey, "")
	if err := errors.Join(err, os.MkdirAll(dir, 0o700)); err != nil {
		return err
	}
	// As the first upload would. Copies without a pinned key count as lost.
	if err := in.DB.Update(ctx, func(tx *store.Tx) error { return secretdb.PinKey(ctx, tx, "", ring.Configured()[0].ID) }); err != nil {
		return err
	}
	root := &masterkey.Keys{DB: &masterdb.DB{Store: in.DB}, Ring: ring, Archive: transfer.New(transfer.Config{Store: config.ArtifactStore{StateDir: dir}})}
	var keys []chunks.Keys
	for _, owner := range in.owners {
		materials, err := root.Materials(ctx, sealingPurpose, owner)
		if err != nil {
			return err
		}
		key, err := secrets.Derive(materials[0], sealingPurpose)
		if err != nil {
			return err
		}
		keys = append(keys, chunks.Keys{key})
	}
	for i := in.History; i < in.History+in.Sleeping; i++ {
		metadata, err := proto.Marshal(&hostpb.SavedState{Id: ID("i", i), Generation: 1, TemplateId: ID("tpl-", i%popular), ArtifactId: ID("rfs-", i%popular), Driver: "runsc", WithMemory: true})
		if err != nil {
			return err
		}
		name := ID("copy-", i)
		to := chunks.New(manifestWriter{dir: dir}, chunks.Faults{Missing: fault.DurableCopyMissing, Corrupt: fault.DurableCopyDamaged, Unavailable: fault.StoreUnavailable})
		if _, err := to.PutPacked(ctx, keys[TenantOf(i)], chunks.Packed{Sealed: chunks.Sealed{Name: name, Metadata: metadata}, Family: name}, nil, chunks.Source{}); !errors.Is(err, errWritten) {
			return err
		}
	}
	return nil
}
